# Reads everything that the replicas of a real cluster have sent, with reader.py alone: python3 cluster.py FILE
#
# The program assembles the graph of each epoch from the frames, derives its commits, and compares them with the commits that an
# observer was offered. It prints the commands, the receipts and the hellos as JSON, and fails if any bytes break a rule.
import json
import sys
from collections import defaultdict

from check import as_json, expect, load
from reader import (
    Genesis, Graph, Log, is_signed, read_block, read_command, read_epochs, read_first_frame, read_frame, read_offer,
    read_position, read_receipt,
)

BLOCK, OTHER_KINDS = 1, (64, 65, 66)


class Traffic:
    def __init__(self, genesis, epochs):
        self.genesis, self.epochs = genesis, epochs
        self.blocks, self.entries = defaultdict(dict), defaultdict(dict)
        self.complete, self.offered, self.kinds = {}, {}, set()

    def read_connection(self, sender, frames):
        epoch, offer = self.epochs[0], []
        for frame in frames:
            if frame[0] == BLOCK:
                b = read_block(frame, self.genesis, epoch)
                self.blocks[epoch.number][b.content] = b
                if not epoch.committee.byzantine or b.certificate:
                    self.complete[b.content] = frame
            elif frame[0] not in OTHER_KINDS:
                name, fields = read_frame(frame, epoch.committee.m)
                self.kinds.add(name)
                match name, fields:
                    case "POSITION", [number, _]:
                        epoch = self.epochs[number]
                    case "SIGNATURE", [digests, signature]:
                        self.note_signature([member.number for member in epoch.committee.members].index(sender), digests, signature)
                    case "TARGET", [_, claim, *_] if claim.position:
                        expect("index of a position", read_position(claim.position)[1], claim.last)
                    case "OFFER", [_, _, [claim, _], *_]:
                        offer, index = [frame], claim.first - 1
                    case "PIECE", [_, _, is_last, _]:
                        offer.append(frame)
                        if is_last:
                            commits = read_offer(offer, index, self.genesis, self.epochs)
                            self.offered |= {commit["index"]: commit for commit in commits}

    def note_signature(self, author, digests, signature):
        listed = [digests[at:at + 32] for at in range(0, len(digests), 32)]
        for digest in listed:
            self.entries[digest][author] = bytes([author, len(listed)]) + b"".join(b"\0" + each for each in listed) + signature

    def graph_of(self, epoch):
        graph = Graph(self.genesis, epoch)
        for b in sorted(self.blocks[epoch.number].values(), key=lambda b: (b.round, -b.author)):
            entries = self.entries[self.genesis.H(b.content)]
            if b.content in self.complete:
                graph.add(self.complete[b.content])
            elif epoch.committee.is_quorum(entries):
                certificate = b"".join(entries[author] for author in sorted(entries))
                graph.add(b.content + certificate + len(certificate).to_bytes(2, "little"))
        return graph

    def commits(self):
        for epoch, following in zip(self.epochs, [*self.epochs[1:], None]):
            for commit in Log(self.graph_of(epoch)).commits():
                if following is None or commit.index <= following.index:
                    yield epoch, commit


def compare(epoch, commit, offered):
    members = epoch.committee.members
    blocks = [[members[b.member].number, b.round, b.time, b.ahead, b.count, b.payload] for b in commit.blocks]
    ours = {"epoch": epoch.number, "time": commit.time, "digest": bytes.fromhex(commit.digest), "blocks": blocks}
    expect(f"offered commit {commit.index}", ours, {key: offered[key] for key in ours})


def describe(command, user_keys):
    user = command.get("user", b"").decode()
    is_verified = "signature" in command and is_signed(bytes.fromhex(user_keys[user]), command["signature"], command["signedText"])
    line = b" ".join(command["words"]).decode(errors="replace")
    return {"line": line, "user": user, "hasStamp": "stamp" in command, "isVerified": is_verified}


def read_cluster(recording):
    genesis = Genesis(json.loads(recording["genesis"]))
    traffic = Traffic(genesis, read_epochs(map(bytes.fromhex, recording["epochs"]), genesis))
    for connection in recording["connections"]:
        traffic.read_connection(connection["sender"], map(bytes.fromhex, connection["frames"]))
    commits = {commit.index: (epoch, commit) for epoch, commit in traffic.commits()}
    for index, offered in traffic.offered.items():
        compare(*commits[index], offered)
    return {
        "kinds": sorted(traffic.kinds),
        "commands": [
            describe(read_command(command, genesis), recording["userKeys"])
            | {"index": index, "epoch": epoch.number, "wasOffered": index in traffic.offered}
            for index, (epoch, commit) in commits.items() for b in commit.blocks for command in b.commands
        ],
        "receipts": [read_receipt(bytes.fromhex(receipt), genesis) for receipt in recording["receipts"]],
        "hellos": [read_first_frame(bytes.fromhex(hello), genesis) for hello in recording["hellos"]],
    }


if __name__ == "__main__":
    print(json.dumps(as_json(read_cluster(load(sys.argv[1])))))
