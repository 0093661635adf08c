// For `node --import` or `--require`: resolves `dbN.example.com` to the loopback address 127.0.1.N.
import dns from "node:dns";

const { lookup } = dns;
dns.lookup = (host, ...rest) => lookup(String(host).replace(/^db(\d)\.example\.com$/, "127.0.1.$1"), ...rest);
