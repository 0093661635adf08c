/** The name of the service in logs, metrics and requests to other replicas. */
export const SERVICE = "redis";
