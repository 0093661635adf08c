import { createPublicClient, http } from "viem";

/**
 * Creates a viem client for one replica that never retries a request and caches no answer, so that the caller sees each outcome.
 */
export function plainViem(url: string, token: string) {
  const fetchOptions = { headers: { authorization: `Bearer ${token}` } };
  return createPublicClient({ cacheTime: 0, transport: http(`${url}/eth`, { fetchOptions, retryCount: 0 }) });
}
