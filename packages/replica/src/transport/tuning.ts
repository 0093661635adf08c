// Times and limits of the TLS transport.

export interface TransportTuning {
  /**
   * A link without incoming data for this time is ended. Each side sends at least five keep-alives in this time. A
   * shorter time loses links to slow peers on a busy machine; a longer one lets servers accept commands that no quorum
   * can order.
   */
  readonly silenceMs: number;
  /** Limit for the handshake, for an inquiry, and for the second connection of a link. */
  readonly handshakeMs: number;
  /** Shortest and longest pause between attempts, minus up to half at random. */
  readonly redialMsMin: number;
  readonly redialMsMax: number;
  /** The side with the higher number dials after this time without a link. */
  readonly secondDialMs: number;
  /** Shortest time between two exchanges with one address whose replica is a stranger. */
  readonly strangerMs: number;
  /** Limit for the inquiries of one address in a second. All addresses together may send five times as many. */
  readonly inquiriesMax: number;
  /** Limit for the bytes that wait for one peer on one channel. Above it, the link is reset. */
  readonly queueBytesMax: number;
  /** Limit for pending handshakes and inquiries. Above it, the oldest one from the busiest address is closed. */
  readonly handshakesMax: number;
  /** How long `close` waits until queued frames are sent. */
  readonly drainMs: number;
}

export const DEFAULT_TRANSPORT_TUNING: TransportTuning = {
  silenceMs: 5_000,
  handshakeMs: 5_000,
  redialMsMin: 50,
  redialMsMax: 1_000,
  secondDialMs: 250,
  strangerMs: 2_000,
  inquiriesMax: 20,
  queueBytesMax: 16 * 1024 * 1024,
  handshakesMax: 64,
  drainMs: 250,
};
