// HTTPS requests with a private authority or a client certificate.
import { request as httpsRequest, type RequestOptions } from "node:https";
import { Readable } from "node:stream";

/**
 * Returns a `fetch` function that uses these TLS certificates, which the `fetch` of Node.js does not accept. It follows no
 * redirects for HTTPS.
 */
export function fetchWith(tls: Pick<RequestOptions, "ca" | "cert" | "key">): typeof fetch {
  return async (input, init) => {
    const request = new Request(input, init);
    if (!request.url.startsWith("https:")) return await fetch(input, init);
    const body = request.body === null ? undefined : Buffer.from(await request.arrayBuffer());
    const signal = init?.signal ?? undefined;
    const options = { ...tls, method: request.method, headers: Object.fromEntries(request.headers), signal };
    return await new Promise((resolve, reject) => {
      httpsRequest(request.url, { ...options, agent: false }, (answer) => {
        const status = answer.statusCode!;
        const headers = Object.entries(answer.headers).map(([name, value]): [string, string] => [name, String(value)]);
        const isEmpty = status === 204 || status === 205 || status === 304;
        if (isEmpty) answer.resume();
        try {
          const content = isEmpty ? null : (Readable.toWeb(answer) as ReadableStream);
          resolve(Object.defineProperty(new Response(content, { status, headers }), "url", { value: request.url }));
        } catch (cause) {
          answer.destroy();
          reject(new TypeError("fetch failed", { cause }));
        }
      })
        .on("error", (cause) => reject(signal?.aborted ? signal.reason : new TypeError("fetch failed", { cause })))
        .end(body);
    });
  };
}
