import { atEnd } from "./clean-up.ts";

/** Lets `process.platform` name another system until the end of the test. */
export function usePlatform(platform: NodeJS.Platform): void {
  const original = Object.getOwnPropertyDescriptor(process, "platform")!;
  Object.defineProperty(process, "platform", { value: platform });
  atEnd(() => void Object.defineProperty(process, "platform", original));
}
