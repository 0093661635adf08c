# The mutants of reader.py that no vector notices, by reason. `mutations.py` fails if a mutant is missing here, or no longer survives.
REASONS = {
    # These mutants are wrong, but a vector would be too large.
    "A graph begins at round 1 and has no empty round, so it would need 2^30 blocks.": [
        "Log.commits: if round > 2 ** 30: → if False:",
        "Log.commits: round > 2 ** 30 → round > 2 ** 30 + 1",
        "Log.commits: round > 2 ** 30 → round > 2 ** 30 - 1",
    ],
    "The value of the largest valid command would have 524,288 words. A case has one word more.": [
        "read_command: r.list(r.sized, 524288) → r.list(r.sized, 524287)",
    ],
    # These mutants give the same results for all inputs.
    "The time of a block is not negative.": [
        "Genesis.__init__: Epoch(0, Committee(members, c, f, K), index=0, time=0, state=None)"
        " → Epoch(0, Committee(members, c, f, K), index=0, time=-1, state=None)",
    ],
    "Neither 65534 nor 65535 is a multiple of 33, so the quotient is the same.": [
        "digests_max: 65534 - 66 * m → 65535 - 66 * m",
        "digests_max: 65534 - 66 * m → 65533 - 66 * m",
    ],
    "A credit is never 0.": [
        "find_owners: credits[a] > 0 → credits[a] > -1",
    ],
    "In Byzantine mode, a rider slot would be skipped as soon as its owner's slot is decided, or has a block.": [
        "with_riders: not committee.byzantine and committee.K == 1 → committee.K == 1",
    ],
    "A parent in the same round is a rider. It is no vote, and no member's block.": [
        "later_blocks: round + 1 → round + 0",
    ],
    "The previous block is a parent. So in a graph with all parents, the first block from a round on has a lower `previous`.": [
        "is_left_out: first.previous < round and RECOVERED not in first.flags → RECOVERED not in first.flags",
        "is_left_out: first.previous < round → first.previous < round + 1",
    ],
    "P - L is negative for each P up to 2.": [
        "Log.__init__: self.anchor_round = 0 → self.anchor_round = 1",
        "Log.__init__: self.anchor_round = 0 → self.anchor_round = -1",
    ],
    "The same owners give the same decisions. The condition only saves time.": [
        "Log.commits: if owners != find_owners(self.credits, self.committee): → if True:",
    ],
    "Author m has no stake, and its blocks change no credit.": [
        "Log.known_after: range(self.committee.m) → range(self.committee.m + 1)",
    ],
    "No block is known after 0 rounds, and each u from K - 1 on gives the limit K.": [
        "Log.in_time: range(1, K) → range(0, K)",
        "Log.in_time: range(1, K) → range(1, K - 1)",
        "Log.in_time: range(1, K) → range(1, K + 1)",
    ],
}
