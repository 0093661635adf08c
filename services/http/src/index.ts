// The HTTP service. It has no module: its routes run the commands of all services.
import { commaList, MEMBER_ADDRESSES, type Service, type Setting } from "@quorate/server";
import { z } from "zod";
import type { HttpSettings } from "./http-server.ts";

export type { FaultControls } from "./exchange.ts";
export type { HttpSettings };

const SETTINGS: readonly Setting[] = [
  {
    key: "hosts",
    help: "additional host names of the HTTP server",
    value: "NAME,…",
    fromText: commaList,
    schema: z.array(z.string(), { error: "give a list of host names" }),
  },
  {
    key: "origins",
    help: "origins of web pages that may use the HTTP server: https://app.example",
    value: "ORIGIN,…",
    fromText: commaList,
    schema: z.array(
      z.string().refine(isOrigin, { error: "give origins such as https://app.example, without a path" }),
      { error: "give a list of origins" },
    ),
  },
  {
    key: "others",
    help: "HTTP addresses of members for clients, if they differ from those that the members announce",
    ...MEMBER_ADDRESSES,
    listsServers: true,
  },
];

/** Defines the HTTP service. `consoleDirectory` is the folder with the files of the console. */
export function httpService(consoleDirectory?: string): Service<"http", HttpSettings> {
  return {
    name: "http",
    server: {
      title: "HTTP",
      clients: "HTTP, WebSocket and Prometheus",
      localPort: 8_000,
      scheme: "http",
      settings: SETTINGS,
      async start({ settings, ...host }) {
        // Loaded here, because most verbs of the command line only need the settings.
        const { startHttpServer } = await import("./http-server.ts");
        return await startHttpServer({ ...settings, ...host, consoleDirectory });
      },
    },
  };
}

/**
 * Whether a text is a valid web origin. Browser extensions also send their origin, and are checked separately because
 * `URL.origin` is "null" for their schemes.
 */
function isOrigin(input: string): boolean {
  if (/^(chrome|moz|safari-web)-extension:\/\/[\w-]+$/.test(input)) return true;
  return URL.canParse(input) && new URL(input).origin === input;
}
