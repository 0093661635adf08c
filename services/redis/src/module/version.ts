/**
 * The version of Redis whose behaviour the commands follow. Clients and scripts read this version to decide which commands they
 * can use.
 */
export const REDIS_VERSION = "7.4.0";
export const REDIS_VERSION_NUM = 0x070400;
