// Sets: unordered, unique members.
import { type Command, read, type Word, write } from "../base/command.ts";
import { flag, integer, list } from "../base/reply.ts";
import { Family } from "./family.ts";

/** The commands for sets, whose members are unique and have no order. */
export class SetCommands<V> extends Family<V> {
  /** Adds members to a set. Returns the number of new members. */
  sadd(key: Word, ...members: Word[]): Command<number> {
    return write(integer, "SADD", key, ...members);
  }

  /** Removes members from a set. Returns the number of removed members. */
  srem(key: Word, ...members: Word[]): Command<number> {
    return write(integer, "SREM", key, ...members);
  }

  smembers(key: Word): Command<V[]> {
    return read(list(this.value), "SMEMBERS", key);
  }

  sismember(key: Word, member: Word): Command<boolean> {
    return read(flag, "SISMEMBER", key, member);
  }

  smismember(key: Word, ...members: Word[]): Command<boolean[]> {
    return read(list(flag), "SMISMEMBER", key, ...members);
  }

  scard(key: Word): Command<number> {
    return read(integer, "SCARD", key);
  }

  /** Removes and returns a random member; null if there is none. */
  spop(key: Word): Command<V | null> {
    return write(this.maybe, "SPOP", key);
  }

  /** A random member; null if there is none. */
  srandmember(key: Word): Command<V | null> {
    return read(this.maybe, "SRANDMEMBER", key);
  }

  /** Moves a member to another set. Returns false if it was missing. */
  smove(source: Word, target: Word, member: Word): Command<boolean> {
    return write(flag, "SMOVE", source, target, member);
  }

  /** The members that are in all sets. */
  sinter(...keys: Word[]): Command<V[]> {
    return read(list(this.value), "SINTER", ...keys);
  }

  /** The members that are in at least one set. */
  sunion(...keys: Word[]): Command<V[]> {
    return read(list(this.value), "SUNION", ...keys);
  }

  /** The members of the first set that are in no other. */
  sdiff(...keys: Word[]): Command<V[]> {
    return read(list(this.value), "SDIFF", ...keys);
  }
}
