// The interface of the structured log. A pino logger implements it, as does any object that a test or an application passes.

/** A structured log, such as a pino logger. Each method gets the fields of one line, and its message. */
export interface Logger {
  debug(facts: object, text: string): void;
  info(facts: object, text: string): void;
  warn(facts: object, text: string): void;
  error(facts: object, text: string): void;
}

export const SILENT: Logger = { debug() {}, info() {}, warn() {}, error() {} };
