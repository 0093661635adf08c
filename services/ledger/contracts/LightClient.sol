// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {Memory} from "@openzeppelin/contracts/utils/Memory.sol";
import {RLP} from "@openzeppelin/contracts/utils/RLP.sol";
import {TrieProof} from "@openzeppelin/contracts/utils/cryptography/TrieProof.sol";
import {Certificate, Certificates, Committee} from "./Certificates.sol";

/// All that a light client trusts. `@quorate/client/light` has the same fields.
struct Checkpoint {
    /// The hash of the genesis.
    bytes32 cluster;
    uint64 chainId;
    uint64 term;
    /// The hash of the committee of that term.
    bytes32 committee;
    /// The last time at which this committee is known to be in office.
    uint64 time;
    /// How long the trust lasts after that time.
    uint64 trustSeconds;
}

struct CertifiedHeader {
    Certificate certificate;
    /// In RLP.
    bytes header;
}

/// Follows the committees of a ledger with stake, on any chain, and verifies its receipts. Any account may call it.
///
/// The trust in a committee ends before its members can withdraw their stake. Afterwards, they could sign anything at no cost.
contract LightClient {
    uint256 private constant RECEIPTS_ROOT = 5;
    uint256 private constant NUMBER = 8;
    uint256 private constant TIMESTAMP = 11;
    uint256 private constant EXTRA_DATA = 12;

    /// May name a committee after the trust has expired, and has no power here before. The zero address: no account may.
    address public immutable guardian;
    Checkpoint public checkpoint;

    event Trusted(uint64 indexed term, bytes32 committee, uint64 time);

    error Expired(uint256 since);
    /// The certificate is of another term, or of another cluster.
    error UnknownCommittee(uint64 trustedTerm);
    /// A signature is false, or the signers have two thirds of the stake or less.
    error NotCertified();
    error WrongHeader();
    error WrongSuccessor();
    error WrongPath();
    error NotGuardian();
    error NotExpired();
    error InvalidCheckpoint();

    constructor(Checkpoint memory first, address guardian_) {
        (checkpoint, guardian) = (first, guardian_);
        _trust(first.term, first.committee, first.time);
        _requireTrust();
    }

    /// Trusts the committee that the header names, instead of the one that has certified it.
    function handOver(CertifiedHeader calldata certified, Committee calldata next) external {
        Memory.Slice[] memory fields = _verify(certified);
        bytes32 named = RLP.readBytes32(fields[EXTRA_DATA]);
        require(
            next.term == checkpoint.term + 1 && named == Certificates.hashCommittee(checkpoint.cluster, next),
            WrongSuccessor()
        );
        _trust(next.term, named, RLP.readUint256(fields[TIMESTAMP]));
    }

    /// Extends the trust by a newer header that names the same committee.
    function renew(CertifiedHeader calldata certified) external {
        Memory.Slice[] memory fields = _verify(certified);
        require(RLP.readBytes32(fields[EXTRA_DATA]) == checkpoint.committee, WrongSuccessor());
        _trust(checkpoint.term, checkpoint.committee, RLP.readUint256(fields[TIMESTAMP]));
    }

    function revive(uint64 term, bytes32 committee, uint64 time) external {
        require(msg.sender == guardian, NotGuardian());
        require(block.timestamp > expiresAt(), NotExpired());
        require(term >= checkpoint.term, InvalidCheckpoint());
        _trust(term, committee, time);
        _requireTrust();
    }

    /// The receipt of a transaction of the block, in Ethereum's encoding. The present committee certifies old blocks too.
    function verifyReceipt(CertifiedHeader calldata certified, uint256 index, bytes[] calldata path)
        external
        view
        returns (bytes memory)
    {
        bytes32 root = RLP.readBytes32(_verify(certified)[RECEIPTS_ROOT]);
        (bytes memory receipt, TrieProof.ProofError problem) = TrieProof.tryTraverse(root, RLP.encode(index), path);
        require(problem == TrieProof.ProofError.NO_ERROR, WrongPath());
        return receipt;
    }

    function expiresAt() public view returns (uint256) {
        return uint256(checkpoint.time) + checkpoint.trustSeconds;
    }

    function _requireTrust() private view {
        require(block.timestamp <= expiresAt(), Expired(expiresAt()));
    }

    /// A time in the future counts as the present, so a committee cannot extend its own trust in advance.
    function _trust(uint64 term, bytes32 committee, uint256 time) private {
        (checkpoint.term, checkpoint.committee) = (term, committee);
        checkpoint.time = uint64(Math.min(Math.max(checkpoint.time, time), block.timestamp));
        emit Trusted(term, committee, checkpoint.time);
    }

    /// Returns the fields of the header.
    function _verify(CertifiedHeader calldata certified) private view returns (Memory.Slice[] memory fields) {
        _requireTrust();
        Certificate calldata certificate = certified.certificate;
        (bytes32 cluster, bytes32 committee) = (checkpoint.cluster, checkpoint.committee);
        require(Certificates.hashCommittee(cluster, certificate.committee) == committee, UnknownCommittee(checkpoint.term));
        require(Certificates.isValid(certificate, cluster, checkpoint.chainId, committee), NotCertified());
        require(keccak256(certified.header) == certificate.blockHash, WrongHeader());
        fields = RLP.decodeList(certified.header);
        // Slashing compares attestations by their number, so the number must be that of the header.
        require(RLP.readUint256(fields[NUMBER]) == certificate.number, WrongHeader());
    }
}
