// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {RLP} from "@openzeppelin/contracts/utils/RLP.sol";
import {Memory} from "@openzeppelin/contracts/utils/Memory.sol";
import {TrieProof} from "@openzeppelin/contracts/utils/cryptography/TrieProof.sol";
import {Certificate, Certificates} from "./Certificates.sol";

/// Follows the committees of another ledger, and reads its receipts. The trust never expires, so it is only for a test.
contract Follower {
    bytes32 private immutable cluster;
    uint256 private immutable chainId;
    bytes32 public committee;

    constructor(bytes32 cluster_, uint256 chainId_, bytes32 first) {
        (cluster, chainId, committee) = (cluster_, chainId_, first);
    }

    function follow(Certificate calldata certificate, bytes calldata header, uint64 term, address[] calldata attesters, uint32[] calldata stakes) external {
        committee = RLP.readBytes32(_fields(certificate, header)[12]);
        require(term == certificate.committee.term + 1 && committee == keccak256(abi.encode(cluster, term, attesters, stakes)));
    }

    function receipt(Certificate calldata certificate, bytes calldata header, uint256 index, bytes[] memory path) external view returns (bytes memory) {
        return TrieProof.traverse(RLP.readBytes32(_fields(certificate, header)[5]), RLP.encode(index), path);
    }

    function _fields(Certificate calldata certificate, bytes calldata header) private view returns (Memory.Slice[] memory) {
        require(Certificates.isValid(certificate, cluster, chainId, committee) && keccak256(header) == certificate.blockHash);
        return RLP.decodeList(header);
    }
}
