// Times and limits of the TLS transport.

export interface TransportTuning {
  /**
   * The time without incoming data after which a link is closed. Each side sends at least five keep-alives in this time. With a
   * shorter time, links to slow peers on a busy host are closed by mistake. With a longer time, a replica notices later that it
   * has lost its quorum, and meanwhile accepts commands that cannot be committed.
   */
  readonly silenceMs: number;
  /**
   * The timeout for a handshake, for an inquiry (a single request without a link), and for the arrival of the second of a link's
   * two connections.
   */
  readonly handshakeMs: number;
  /**
   * The shortest pause between two dial attempts; `redialMsMax` is the longest. Random jitter shortens each pause by up to half.
   */
  readonly redialMsMin: number;
  readonly redialMsMax: number;
  /**
   * Of two replicas, the one with the lower member number dials first. The other one also dials if there is no link after this
   * time.
   */
  readonly secondDialMs: number;
  /**
   * The shortest time between two exchanges of epoch certificates with the same stranger, identified by its address. A stranger
   * is a replica that has an unexpected key, or that does not know this replica's key.
   */
  readonly strangerMs: number;
  /**
   * The maximum number of inquiries (single requests without a link) that one address may send in a second. All addresses
   * together may send five times as many.
   */
  readonly inquiriesMax: number;
  /** Limit for the bytes that wait for one peer on one channel. Above it, the link is reset. */
  readonly queueBytesMax: number;
  /**
   * The maximum number of incoming connections that are in their handshake, or that carry a single request without a link. At the
   * limit, the listener closes the oldest such connection of the address that has the most.
   */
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
