# Checks a file of test vectors against the specification: python3 reader.py FILE
# Follows the page section by section, and shares no code with the engine. Needs the package `cryptography`.
import hashlib
import json
import struct
import sys
from collections import defaultdict, namedtuple
from functools import lru_cache
from types import SimpleNamespace

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey


class Invalid(Exception):
    pass


def require(condition, message):
    if not condition:
        raise Invalid(message)


# Notation
class Reader:
    def __init__(self, data):
        self.data, self.offset = data, 0

    def remaining(self):
        return len(self.data) - self.offset

    def finish(self):
        require(not self.remaining(), "bytes follow the last field")

    def bytes(self, size):
        start, self.offset = self.offset, self.offset + size
        require(self.offset <= len(self.data), "the bytes end inside a field")
        return self.data[start:self.offset]

    def uint(self, bits):
        return int.from_bytes(self.bytes(bits // 8), "little")

    def u8(self):
        return self.bytes(1)[0]

    def varint(self):
        value, shift, byte = 0, 0, 128
        while byte >= 128:
            byte = self.u8()
            value, shift = value | (byte & 127) << shift, shift + 7
        require(value < 2**53 and (byte or shift == 7), "a varint is too large, or not in its shortest form")
        return value

    def flag(self):
        value = self.u8()
        require(value <= 1, f"a flag is {value}")
        return value

    def sized(self):
        return self.bytes(self.varint())

    def list(self, read_item):
        return [read_item() for _ in range(self.varint())]

    def mask(self, m):
        bits = int.from_bytes(self.bytes((m + 7) // 8), "little")
        require(not bits >> m, "a mask has an unused bit set")
        return {author for author in range(m) if bits >> author & 1}


def verify(key, signature, message):
    try:
        Ed25519PublicKey.from_public_bytes(key).verify(signature, message)
    except (InvalidSignature, ValueError):
        raise Invalid("a signature is invalid") from None


# Genesis
def read_genesis(data, has_cryptography):
    r = Reader(data)
    G = hashlib.sha256(b"quorate genesis 1\0" + data).digest()
    genesis = SimpleNamespace(G=G, has_cryptography=has_cryptography)
    _cluster_id, version, genesis.level, _counts = r.bytes(16), r.varint(), r.varint(), r.bytes(8)
    require(version == 8 and genesis.level == 1, f"unknown format version {version} or level {genesis.level}")
    entries = r.list(lambda: (r.sized(), r.varint(), r.sized()))
    members = [Member(number, stake, key, name) for number, (name, stake, key) in enumerate(entries)]
    genesis.epoch = Epoch(0, Committee(members, c=r.varint(), f=r.varint(), K=r.varint()), index=0, time=0, state=None)
    _threshold, _operators = r.varint(), r.list(lambda: r.bytes(32))
    genesis.gc_depth, _weak_depth, genesis.payload_bytes_max = r.varint(), r.varint(), r.varint()
    _checkpoint_commits, _value_bytes_max = r.varint(), r.varint()  # The optional parts matter only for G.
    return genesis


def H(genesis, data):
    return hashlib.sha256(genesis.G + data).digest()


# Committee
Member = namedtuple("Member", "number stake key name address log_id", defaults=(None, None))
Epoch = namedtuple("Epoch", "number committee index time state")


class Committee:
    def __init__(self, members, c, f, K):
        self.members, self.m, self.c, self.f, self.byzantine = members, len(members), c, f, f > 0
        self.authors = self.m if self.byzantine else 2 * self.m
        n = sum(member.stake for member in members)
        require(1 <= self.m <= 100 and n >= 3 * f + 2 * c + 1, "the committee is invalid")
        require(K == 1 or (2 <= K <= 32 and f == 0 and self.m <= 16), "the window is invalid")
        self.K, self.stretch, self.has_riders = K, (K + 1) // 2, f == 0 and K == 1
        self.quorum, self.skip, self.link = n - f - c, 2 * (f + c) + 1, n - 2 * (f + c)

    def stake(self, authors):
        return sum(self.members[author].stake for author in set(authors) if author < self.m)

    def is_quorum(self, authors):
        return self.stake(authors) >= self.quorum


# Blocks
RECOVERED, TICK, BYZANTINE, CHECKPOINT, RESTARTED = 1, 2, 4, 8, 16


def split_block(data, committee):
    if not committee.byzantine:
        return data, None
    size = int.from_bytes(data[-2:], "little")
    require(size not in (0, 65535), "the block is a proposal, or is stripped")
    require(size + 2 <= len(data), "the certificate is larger than the block")
    return data[:-2 - size], data[-2 - size:-2]


def read_block(data, committee):
    b = SimpleNamespace()
    b.content, b.certificate = split_block(data, committee)
    r = Reader(b.content)
    require(r.u8() == 1, "the first byte is not 1")
    b.flags, b.author, late_count, b.epoch = r.u8(), r.u8(), r.u8(), r.uint(32)
    b.round, b.previous, b.time, b.count, b.ahead = r.uint(32), r.uint(32), r.uint(64), r.uint(32), r.uint(48)
    b.strong, b.same = r.mask(committee.authors), r.mask(committee.authors)
    b.late = [(r.u8(), r.uint(32)) for _ in range(late_count)]
    _previous_digest = r.bytes(32) if committee.byzantine else None
    b.payload = r.bytes(r.remaining())
    b.commands = read_payload(b.payload)
    b.ref, b.empty = (b.round, b.author), not b.commands and not b.flags & TICK
    b.member, rider = b.author % committee.m, committee.m + b.author
    own = ([(b.previous, b.member)] if b.previous else []) + ([(b.round, rider)] if rider in b.same else [])
    b.parents = set([(b.round - 1, a) for a in b.strong if b.round > 1] + [(round, a) for a, round in b.late] + own)
    return b


def read_payload(payload):
    r, commands = Reader(payload), []
    while r.remaining():
        commands.append(r.bytes(r.uint(32)))
    return commands


def check_well_formed(b, genesis, epoch, committee):
    require(b.epoch == epoch.number, f"the block has the epoch {b.epoch}")
    require(not b.flags & ~(RECOVERED | TICK | BYZANTINE | CHECKPOINT | RESTARTED), "the block has an unknown flag")
    require(bool(b.flags & BYZANTINE) == committee.byzantine, "flag 4 differs from the mode")
    require(not (committee.byzantine and b.flags & RESTARTED), "flag 16 is only for crash mode")
    require(b.author < committee.authors, "the author does not exist")
    require(b.previous < b.round < 2**31 and b.time <= 2**47, "previous, round or time is out of range")
    require(b.author in b.same, "same lacks the author")
    require((b.member in b.strong) == (0 < b.previous == b.round - 1), "strong contradicts previous")
    require(all(a < committee.authors and 1 <= round <= b.round - 2 for a, round in b.late), "a late parent is out of range")
    require(all(round == b.previous for a, round in b.late if a == b.member), "a late parent contradicts previous")
    others = [a for a, _ in b.late if a != b.member]
    require(ascends(others) and b.strong.isdisjoint(others), "the late parents do not ascend, or are in strong")
    require(len(b.payload) <= genesis.payload_bytes_max, "the payload is too large")
    require(len(b.commands) == b.count, "the payload has another number of commands")
    require(b.author == b.member or (b.count and not b.flags and 0 < b.previous == b.round - 1), "the rider is invalid")


def ascends(values):
    return all(a < b for a, b in zip(values, values[1:]))


class Graph:
    def __init__(self, genesis, epoch):
        self.genesis, self.epoch, self.committee = genesis, epoch, epoch.committee
        self.missing = set()
        self.blocks, self.rounds, self.highest_round = {}, defaultdict(list), 0

    def validate(self, data):
        b = read_block(data, self.committee)
        check_well_formed(b, self.genesis, self.epoch, self.committee)
        K = self.committee.K
        recent = [a for round, a in b.parents if round >= b.round - K]
        require(b.round == 1 or self.committee.stake(b.strong) > 0, "strong has no member")
        require(b.round <= K or self.committee.is_quorum(recent), "the parents in the window hold no quorum")
        require(K == 1 or b.same == {b.member}, "a block of a window is a rider, or votes within its round")
        if 0 < b.previous == b.round - 1 and (b.previous, b.member) in self.blocks:
            require(self.blocks[b.previous, b.member].same <= b.strong, "strong lacks an author of the previous same")
        if self.committee.byzantine:
            check_certificate(b, self.genesis, self.committee)
        require(b.ref not in self.blocks, "the author already has a block in this round")
        return b

    def add(self, data):
        b = self.validate(data)
        self.missing |= b.parents - self.blocks.keys()  # Each commit checks that it does not need these parents.
        b.history = {b.ref}.union(b.parents, *(self.blocks[parent].history for parent in b.parents - self.missing))
        self.blocks[b.ref], self.highest_round = b, max(self.highest_round, b.round)
        self.rounds[b.round].append(b)


# Commands
def read_words(command):
    r = Reader(command)
    flags, _latest_time = r.u8() - 16, r.varint()
    require(0 <= flags < 8 or flags in (129, 131, 133, 135), "a command has an unknown flag")
    if flags & 1:
        _session, _sequence, _acknowledged = r.sized(), r.varint(), r.varint()
    if flags & 128:
        _generation, _preceding = r.varint(), r.varint()
    _user, _signature = flags & 2 and r.sized(), flags & 4 and r.bytes(64)
    words = r.list(r.sized)
    r.finish()
    return words


def words_or_none(command):
    try:
        return [word.hex() for word in read_words(command)]
    except Invalid:
        return None


# Certificates of blocks
def read_place(r, known):
    place = r.varint()
    if place == 0:
        known.append(r.bytes(32))
        return known[-1]
    require(place <= len(known), f"the place {place} has no digest")
    return known[place - 1]


def read_certificate(data, m):
    k_max = max(4, min(m, (65534 - 66 * m) // (33 * m)))
    r, entries, known = Reader(data), [], []
    while r.remaining():
        author, k = r.u8(), r.u8()
        require(1 <= k <= k_max, f"an entry has {k} digests")
        digests = [read_place(r, known) for _ in range(k)]
        entries.append((author, digests, r.bytes(64)))
    return entries


def check_certificate(b, genesis, committee):
    entries = read_certificate(b.certificate, committee.m)
    signers, digest = [author for author, _, _ in entries], H(genesis, b.content)
    require(ascends(signers + [committee.m]), "the signers do not ascend, or do not exist")
    require(committee.is_quorum(signers), "the signers of the block hold no quorum")
    for author, digests, signature in entries if genesis.has_cryptography else []:
        require(digest in digests, "a list lacks the digest of the block")
        verify(committee.members[author].key, signature, H(genesis, b"".join(digests)))


# The commit rule: slots
def find_owners(credits, committee):
    owners = [a for a in range(committee.m) if credits[a] > 0]
    others = sorted((a for a in range(committee.m) if credits[a] <= 0), key=lambda a: (-credits[a], a))
    while committee.stake(owners) < committee.f + committee.c + 1:
        owners.append(others.pop(0))
    return sorted(owners)


def slots(graph, owners, first_round):
    rounds, k = range(first_round, graph.highest_round + 1), len(owners)
    return ((round, owners[(round // (2 * graph.committee.K) + rank) % k]) for round in rounds for rank in range(k))


# Decisions
COMMIT, SKIP, UNDECIDED = "commit", "skip", "undecided"


def references(graph, slot, history):
    round, a = slot
    return [b.author for b in graph.rounds[round + 1] if a in b.strong and b.ref in history]


def leads_to(graph, ref, slot):
    while ref[0] > slot[0] and ref in graph.blocks:
        ref = (graph.blocks[ref].previous, ref[1])
    return ref == slot


def later_blocks(graph, round, count):
    return [b for r in range(round + 1, round + count + 1) for b in graph.rounds[r]]


@lru_cache(maxsize=1024)  # Rules 1 to 3 do not depend on the owners.
def direct_decision(graph, slot):
    (round, a), committee = slot, graph.committee
    votes = [b.author for b in later_blocks(graph, round, committee.K) if any(leads_to(graph, p, slot) for p in b.parents)]
    votes += [b.author for b in graph.rounds[round] if a in b.same]
    if slot in graph.blocks and committee.is_quorum(votes):
        return COMMIT
    if committee.K == 1 and committee.stake(b.author for b in graph.rounds[round + 1] if a not in b.strong) >= committee.skip:
        return SKIP
    owner = a % committee.m
    first = next((b for r in range(round, graph.highest_round + 1) for b in graph.rounds[r] if b.author == owner), None)
    if a != owner and first and first.flags & RESTARTED:
        return UNDECIDED
    if a != owner and first and first.round == round and a not in first.same:
        return SKIP
    return SKIP if first and first.previous < round < first.round and not first.flags & RECOVERED else UNDECIDED


def indirect_decision(graph, slot, owners, decisions):
    own = (slot[0] + 2 * graph.committee.K, slot[1] % graph.committee.m)
    later = next((s for s in slots(graph, owners, own[0]) if s != own and decisions[s] != SKIP), None)
    if later is None or decisions[later] == UNDECIDED:
        return UNDECIDED
    if graph.committee.K > 1:
        return COMMIT if slot in graph.blocks[later].history else SKIP
    linked = references(graph, slot, graph.blocks[later].history)
    return COMMIT if graph.committee.stake(linked) >= graph.committee.link else SKIP


def decide(graph, owners, first_round):
    ordered, decisions = list(slots(graph, owners, first_round)), {}
    if graph.committee.has_riders:
        ordered = [(round, a) for round, owner in ordered for a in (graph.committee.m + owner, owner)]
    for slot in reversed(ordered):  # Rule 4 needs the decisions of later slots.
        decision = direct_decision(graph, slot)
        decisions[slot] = indirect_decision(graph, slot, owners, decisions) if decision == UNDECIDED else decision
    return [(slot, decisions[slot]) for slot in ordered]


# Commits
class Log:
    def __init__(self, graph, slot_drop, slot_regain):
        stretch = graph.committee.stretch
        self.graph, self.committee, self.gc_depth = graph, graph.committee, stretch * graph.genesis.gc_depth
        self.slot_drop, self.slot_regain = stretch * slot_drop, stretch * slot_regain
        self.index, self.time, self.digest = graph.epoch.index, graph.epoch.time, Digest(graph.epoch.state)
        self.credits, self.covering, self.committed, self.anchor_round = [self.slot_drop] * self.committee.m, [], set(), 0
        self.writers = []

    def commits(self):
        owners = find_owners(self.credits, self.committee)
        pending = decide(self.graph, owners, first_round=1)
        round = 0
        while pending and self.anchor_round <= 2**30:
            if pending[0][0][0] != round:
                round = pending[0][0][0]
                size = len(owners) * (2 if self.committee.has_riders else 1)
                pending[:size] = self.writer_first(pending[:size])
            slot, decision = pending.pop(0)
            if decision == UNDECIDED and (slot not in self.graph.blocks or self.new_blocks(self.graph.blocks[slot])):
                return
            if decision == COMMIT and self.new_blocks(self.graph.blocks[slot]):
                yield self.commit(self.graph.blocks[slot])
            if find_owners(self.credits, self.committee) != owners:
                owners = find_owners(self.credits, self.committee)
                pending = decide(self.graph, owners, self.anchor_round + 1)

    def writer_first(self, row):
        for rank, ((_, author), _) in enumerate(row):
            if self.committee.f == 0 and self.writers[-2:] == [author % self.committee.m] * 2:
                return row[rank:] + row[:rank]
        return row

    def new_blocks(self, anchor):
        refs = {ref for ref in anchor.history - self.committed if ref[0] > anchor.round - self.gc_depth}
        require(refs.isdisjoint(self.graph.missing), "a parent above the horizon is missing")
        return [self.graph.blocks[ref] for ref in refs if not self.graph.blocks[ref].empty]

    def commit(self, anchor):
        horizon = anchor.round - self.gc_depth
        blocks = sorted(self.new_blocks(anchor), key=lambda b: (b.round, (b.author + anchor.round) % self.committee.m, -b.author))
        self.index, self.time = self.index + 1, max(self.time, anchor.time)
        self.covering = [ref for ref in self.covering if ref not in anchor.history and ref[0] > horizon] + [anchor.ref]
        lag = 2 * self.committee.K + 1
        for round in range(max(0, self.anchor_round - lag, horizon) + 1, anchor.round - lag + 1):
            punctual = self.in_time(round, anchor)
            self.credits = [self.new_credit(x, a in punctual) for a, x in enumerate(self.credits)]
        self.committed.update(b.ref for b in blocks)
        self.writers += [b.member for b in blocks if b.commands]
        self.anchor_round = anchor.round
        self.digest.add_commit(self.index, self.time, anchor, blocks, self.covering, self.credits)
        return {
            "index": self.index, "time": self.time, "anchor": list(anchor.ref),
            "blocks": [list(b.ref) for b in blocks], "credits": self.credits, "digest": self.digest.text,
            "commands": [words_or_none(command) for b in blocks for command in b.commands],
        }

    def known_after(self, age, round, anchor):
        later = [b for b in later_blocks(self.graph, round, age) if b.ref in anchor.history]
        voters = lambda a: [b.author for b in later if any(r >= round and author == a for r, author in b.parents)]
        return [a for a in range(self.committee.m) if (round, a) in anchor.history and self.committee.is_quorum(voters(a))]

    def in_time(self, round, anchor):
        K = self.committee.K
        usual = next((age for age in range(1, K) if self.committee.is_quorum(self.known_after(age, round, anchor))), K)
        return self.known_after(min(K, usual + (K + 3) // 4), round, anchor)

    def new_credit(self, x, in_time):
        if in_time:
            return self.slot_drop if x == -1 else min(self.slot_drop, x + 1)
        return -self.slot_regain if x == 1 else max(-self.slot_regain, x - 1)


# The digest of the log
WORD = 2**32


def rotl(x, bits):
    return (x << bits | x >> 32 - bits) % WORD


def step(x, w):
    return rotl(x ^ w * 0xcc9e2d51 % WORD, 15) * 0x1b873593 % WORD


def mix(x):
    x = (x % WORD ^ x % WORD >> 16) * 0x7feb352d % WORD
    x = (x ^ x >> 15) * 0x846ca68b % WORD
    return x ^ x >> 16


class Digest:
    def __init__(self, state):
        self.high, self.low = 0x9e3779b9, 0x85ebca6b
        if state is not None:
            self.add_bytes(state)

    def add(self, *values):
        for w in values:
            h, l = (self.high ^ w) * 0xcc9e2d51 % WORD, (self.low + w) * 0x1b873593 % WORD
            self.high, self.low = rotl(h, 13) ^ l, (rotl(l, 17) * 5 + h) % WORD

    def add_bytes(self, s):
        a, b, c, d = self.high, self.low, ~self.high % WORD, self.low ^ len(s)
        whole = len(s) - len(s) % 16
        for words in struct.iter_unpack("<4I", s[:whole]):
            a, b, c, d = map(step, (a, b, c, d), words)
        for w in s[whole:]:
            a = step(a, w)
        self.add(mix(a + mix(b + mix(c + mix(d)))), mix(d ^ mix(c ^ mix(b ^ mix(~a)))))

    def add_commit(self, index, time, anchor, blocks, covering, credits):
        self.add(index, time, time // WORD, anchor.round, anchor.author)
        for b in blocks:
            self.add(b.round, b.author, b.time, b.ahead)
            if b.commands:
                self.add_bytes(b.payload)
        self.add(*(round * 128 + author for round, author in covering), *credits)
        self.text = f"{self.high:08x}{self.low:08x}"


# Epochs
def read_end(data):
    r = Reader(data)
    number, index, c, f, K = r.varint(), r.varint(), r.varint(), r.varint(), r.varint()
    members = r.list(lambda: Member(r.varint(), r.varint(), r.sized(), r.sized(), r.sized(), r.sized()))
    _spares = r.list(r.varint)
    epoch = Epoch(number, Committee(members, c, f, K), index, time=r.varint(), state=r.sized())
    header, signatures = data[:r.offset], r.list(lambda: (r.varint(), r.bytes(64)))
    r.finish()
    return epoch, header, signatures


def verify_epoch_certificate(data, genesis, epoch):
    next_epoch, header, signatures = read_end(data)
    require(next_epoch.number == epoch.number + 1, f"the epoch certificate names the epoch {next_epoch.number}")
    authors = {member.number: author for author, member in enumerate(epoch.committee.members)}
    numbers = [number for number, _ in signatures]
    require(len(authors.keys() & numbers) == len(numbers), "a signer of the epoch certificate is no member, or appears twice")
    require(epoch.committee.is_quorum(map(authors.get, numbers)), "the signers of the epoch certificate hold no quorum")
    message = b"quorate end 1\0" + genesis.G.hex().encode() + b"\0" + header
    for number, signature in signatures if genesis.has_cryptography else []:
        verify(epoch.committee.members[authors[number]].key, signature, message)
    return next_epoch


# Messages
# The frames of the vectors are for three members. Kinds count from 2 and from 16, and n is a varint.
FRAMES = dict(enumerate([
    "HEADS rounds trips n n n n n n n flag n n n flag flag n n sized", "WANT rounds n n", "SYNC_DONE u8 n", "FETCH list(ref)", "FRONTIER_REQUEST n",
    "FRONTIER n n", "RECOVERY_REQUEST n", "RECOVERY n rounds", "SIGNATURE sized sized", "REFUSAL n", "DETOUR n n n",
], start=2)) | dict(enumerate([
    "POSITION n flag", "EPOCH_CERTIFICATE sized", "EPOCH_SIGNATURE n signature", "FOLLOW n n n n flag",
    "OFFER n list(signed_claim) signed_claim flag flag n", "NO_OFFER n flag n", "PIECE n n flag sized", "ATTEST n n n",
    "ATTESTATION n n n signature", "READY sized n n signature", "FORWARD n n sized", "FORWARDED n n n n n sized",
    "CONFIRM n", "TARGET_REQUEST n n n flag", "TARGET n n n n sized position flag sized", "NO_TARGET n",
    "PAGE_REQUEST n place n", "PAGE n list(chunk) flag", "CHUNK_REQUEST n place n", "CHUNKS n sized", "RELEASE n flag",
    "PROGRESS n place n n n n n list(ref)", "CHOICE n n",
    "SKIP_STATUS n n list(report)", "SKIP_DECISION n n proposal list(signer)",
], start=16))
TYPES = {
    "n": "varint", "rounds": "n n n", "trips": "n n n", "ref": "n n", "credit": "flag n", "signer": "n signature",
    "point": "n ref n n n list(ref) credit credit credit flag n list(n)", "signed_claim": "n n n sized sized list(signer)",
    "place": "sized n", "chunk": "n sized place",
    "skip": "n flag", "proposal": "list(skip) flag", "promise": "n n n list(skip) flag flag flag proposal",
    "report": "promise flag signature",
}


def read_fields(r, types):
    for name in types.split():
        if name in TYPES:
            read_fields(r, TYPES[name])
        elif name.startswith("list("):
            r.list(lambda: read_fields(r, name[5:-1]))
        elif name == "position":
            inner = Reader(r.sized())
            read_fields(inner, "n n point")
            inner.finish()
        else:
            r.bytes(64) if name == "signature" else getattr(r, name)()


def check_frame(vector):
    r = Reader(bytes.fromhex(vector["bytes"]))
    kind = r.u8()
    name, _, types = FRAMES.get(kind, "unknown").partition(" ")
    require(name == vector["name"], f"the kind {kind} is {name}")
    read_fields(r, types)
    r.finish()


# Test vectors
def within(label, function, *arguments):
    try:
        return function(*arguments)
    except Invalid as error:
        raise Invalid(f"{label}: {error}") from None


def check_refusals(vector, key, validate):
    for i, invalid in enumerate(vector[key]):
        try:
            validate(bytes.fromhex(invalid["bytes"]))
        except Invalid:
            continue
        raise Invalid(f"{key}[{i}] is valid by the rules")


def compare_commits(derived, vector, m):
    expected = vector["commits"]
    for i, (ours, theirs) in enumerate(zip(derived, expected)):
        # A replica reports only some parts of a commit. The digest covers the others.
        if "recorded" in vector:
            ours["blocks"] = [[round, author % m] for round, author in ours["blocks"]]
        for key in ("index", "time", "blocks", "digest") if "recorded" in vector else {**ours, **theirs}:
            require(ours.get(key) == theirs.get(key), f"commit {i} has {key} {ours.get(key)}, not {theirs.get(key)}")
    has_more = vector.get("mayHaveMoreCommits") and len(derived) > len(expected)
    require(has_more or len(derived) == len(expected), f"the rules give {len(derived)} commits, not {len(expected)}")


def check_graph(vector):
    # The simulator, from which graphs are recorded, has no real hashes and signatures.
    genesis = within("genesis", read_genesis, bytes.fromhex(vector["genesis"]), "recorded" not in vector)
    epoch = genesis.epoch
    for i, end in enumerate(vector["epochs"]):
        epoch = within(f"epochs[{i}]", verify_epoch_certificate, bytes.fromhex(end), genesis, epoch)
    graph = Graph(genesis, epoch)
    for i, block in enumerate(vector["blocks"]):
        within(f"blocks[{i}]", graph.add, bytes.fromhex(block))
    compare_commits(list(Log(graph, vector["slotDrop"], vector["slotRegain"]).commits()), vector, epoch.committee.m)
    check_refusals(vector, "invalidBlocks", graph.validate)
    check_refusals(vector, "invalidEpochs", lambda data: verify_epoch_certificate(data, genesis, genesis.epoch))


def check_file(path):
    with open(path, "rb") as file:
        vectors = json.load(file)
    graphs, frames = vectors["graphs"], vectors["frames"]
    for i, graph in enumerate(graphs):
        within(graph.get("recorded", f"graph {i}"), check_graph, graph)
    for frame in frames:
        within(f"frame {frame['name']}", check_frame, frame)
    commits = sum(len(graph["commits"]) for graph in graphs)
    refusals = sum(len(graph["invalidBlocks"]) + len(graph["invalidEpochs"]) for graph in graphs)
    return f"ok: {len(graphs)} graphs, {commits} commits, {refusals} refusals, {len(frames)} frames"


if __name__ == "__main__":
    try:
        print(check_file(sys.argv[1]))
    except Invalid as difference:
        print(difference)
        sys.exit(1)
