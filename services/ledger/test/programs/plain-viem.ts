import { createPublicClient, http } from "viem";

/** A client of one replica that repeats no request and keeps no answer, so that the caller sees each outcome. */
export function plainViem(url: string, token: string) {
  const fetchOptions = { headers: { authorization: `Bearer ${token}` } };
  return createPublicClient({ cacheTime: 0, transport: http(`${url}/eth`, { fetchOptions, retryCount: 0 }) });
}
