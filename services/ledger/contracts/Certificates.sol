// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {ECDSA} from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";

/// The members whose attestations count in one term.
struct Committee {
    uint64 term;
    address[] attesters;
    uint32[] stakes;
}

struct Certificate {
    Committee committee;
    uint64 number;
    bytes32 blockHash;
    /// In the order of the attesters. A missing signature is empty.
    bytes[] signatures;
}

/// Checks the certificates of a ledger, on any chain. `cluster` is the hash of that ledger's genesis.
library Certificates {
    bytes32 private constant DOMAIN = keccak256("EIP712Domain(string name,string version,uint256 chainId,bytes32 salt)");
    bytes32 private constant ATTESTATION = keccak256("Attestation(uint64 term,uint64 number,bytes32 blockHash)");

    /// The `extraData` of each header is this hash of the committee that attests next.
    function hashCommittee(bytes32 cluster, Committee calldata committee) internal pure returns (bytes32) {
        return keccak256(abi.encode(cluster, committee.term, committee.attesters, committee.stakes));
    }

    /// The hash of a message by EIP-712.
    function hashMessage(bytes32 cluster, uint256 chainId, bytes32 message) internal pure returns (bytes32) {
        bytes32 domain = keccak256(abi.encode(DOMAIN, keccak256("Quorate"), keccak256("1"), chainId, cluster));
        return keccak256(abi.encodePacked("\x19\x01", domain, message));
    }

    /// The hash that the members sign for this certificate.
    function hashAttestation(bytes32 cluster, uint256 chainId, Certificate calldata certificate) internal pure returns (bytes32) {
        bytes memory message = abi.encode(ATTESTATION, certificate.committee.term, certificate.number, certificate.blockHash);
        return hashMessage(cluster, chainId, keccak256(message));
    }

    /// The zero address if the signature is invalid.
    function signerOf(bytes32 hash, bytes calldata signature) internal pure returns (address signer) {
        (signer,,) = ECDSA.tryRecoverCalldata(hash, signature);
    }

    /// The member at this place of the committee, if the signature at that place is its own. Otherwise the zero address.
    function signerAt(Certificate calldata certificate, bytes32 hash, uint256 i) internal pure returns (address) {
        address signer = signerOf(hash, certificate.signatures[i]);
        return signer == certificate.committee.attesters[i] ? signer : address(0);
    }

    /// Whether more than two thirds of the stake of the `trusted` committee have signed, and no signature is invalid.
    function isValid(Certificate calldata certificate, bytes32 cluster, uint256 chainId, bytes32 trusted)
        internal
        pure
        returns (bool)
    {
        Committee calldata committee = certificate.committee;
        if (hashCommittee(cluster, committee) != trusted) return false;
        if (certificate.signatures.length != committee.attesters.length) return false;
        bytes32 hash = hashAttestation(cluster, chainId, certificate);
        uint256 total = 0;
        uint256 signed = 0;
        for (uint256 i; i < committee.attesters.length; i++) {
            total += committee.stakes[i];
            if (certificate.signatures[i].length == 0) continue;
            if (signerAt(certificate, hash, i) == address(0)) return false;
            signed += committee.stakes[i];
        }
        return 3 * signed > 2 * total;
    }
}
