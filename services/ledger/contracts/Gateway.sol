// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {IERC7786GatewaySource, IERC7786Recipient} from "@openzeppelin/contracts/interfaces/draft-IERC7786.sol";
import {Bytes} from "@openzeppelin/contracts/utils/Bytes.sol";
import {InteroperableAddress} from "@openzeppelin/contracts/utils/draft-InteroperableAddress.sol";
import {Memory} from "@openzeppelin/contracts/utils/Memory.sol";
import {RLP} from "@openzeppelin/contracts/utils/RLP.sol";
import {CertifiedHeader, Checkpoint, LightClient} from "./LightClient.sol";

interface ILedger {
    function cluster() external view returns (bytes32);
    function owner() external view returns (address);
}

// The contract `Validators` of the own ledger.
ILedger constant LEDGER = ILedger(address(0x1000));

/// One end of a bridge between two ledgers, by ERC-7786. It delivers each message of the other end at most once, in any order.
/// Messages have sequence numbers from 1 on, which are also their `sendId` and `receiveId`.
///
/// A restore closes it for good: the restored state may lack deposits that the other end has paid, and deliveries of its own.
contract Gateway is IERC7786GatewaySource {
    /// A delivery contains the whole receipt, and a transaction has at most 128 KiB.
    uint256 public constant PAYLOAD_BYTES_MAX = 16 * 1024;
    uint256 private constant SCAN_MAX = 256 * 256;

    struct Sent {
        bytes32 digest;
        /// Of the newest event of the message.
        uint256 blockNumber;
    }

    LightClient public immutable lightClient;
    uint256 public immutable remoteChainId;
    address public immutable remoteGateway;
    /// The hash of the genesis of the own ledger.
    bytes32 public immutable cluster;
    bool private _isClosed;
    uint256 public sentCount;
    uint256 public deliveredCount;
    mapping(uint256 sequence => Sent) public sent;
    mapping(uint256 word => uint256 bits) private _delivered;

    /// Has the fields of `MessageSent`.
    event MessageRepeated(bytes32 indexed sendId, bytes sender, bytes recipient, bytes payload, uint256 value, bytes[] attributes);
    event MessageDelivered(bytes32 indexed receiveId, address indexed recipient);
    event GatewayClosed();

    error WrongCluster();
    error SameChain();
    error Closed();
    error NotOwner();
    error ValueNotSupported();
    error PayloadTooLarge(uint256 bytesMax);
    /// The recipient is no address on the chain at the other end.
    error WrongDestination();
    error UnknownMessage(uint256 sequence);
    error AlreadyDelivered(uint256 sequence);
    error CallerHasCode();
    /// The message stays undelivered, so the delivery can be repeated.
    error RecipientFailed(address recipient, bytes reason);

    /// A restored ledger keeps its chain id, so any account can send a lost deployment again. It then names another `cluster_`.
    constructor(bytes32 cluster_, Checkpoint memory remote, address remoteGateway_, address guardian) {
        require(cluster_ == LEDGER.cluster(), WrongCluster());
        require(remote.chainId != block.chainid, SameChain());
        lightClient = new LightClient(remote, guardian);
        (cluster, remoteChainId, remoteGateway) = (cluster_, remote.chainId, remoteGateway_);
    }

    /// Cannot be undone. The guardian may call it too, because a vote of the owner can take days.
    function close() external {
        require(msg.sender == LEDGER.owner() || msg.sender == lightClient.guardian(), NotOwner());
        _isClosed = true;
        emit GatewayClosed();
    }

    function isOpen() public view returns (bool) {
        return !_isClosed && LEDGER.cluster() == cluster;
    }

    function supportsAttribute(bytes4) external pure returns (bool) {
        return false;
    }

    function sendMessage(bytes calldata recipient, bytes calldata payload, bytes[] calldata attributes)
        external
        payable
        returns (bytes32 sendId)
    {
        // After an expiry, the other ledger may be gone.
        require(isOpen() && block.timestamp <= lightClient.expiresAt(), Closed());
        if (attributes.length > 0) revert UnsupportedAttribute(bytes4(attributes[0]));
        require(msg.value == 0, ValueNotSupported());
        require(payload.length <= PAYLOAD_BYTES_MAX, PayloadTooLarge(PAYLOAD_BYTES_MAX));
        _addressOn(remoteChainId, recipient);
        bytes memory sender = InteroperableAddress.formatEvmV1(block.chainid, msg.sender);
        sendId = bytes32(++sentCount);
        sent[sentCount] = Sent(keccak256(abi.encode(sender, recipient, payload)), block.number);
        emit MessageSent(sendId, sender, recipient, payload, 0, new bytes[](0));
    }

    /// Puts a message into a new receipt: for one whose receipt is too large, or is no longer in the history.
    function repeatMessage(uint256 sequence, bytes calldata sender, bytes calldata recipient, bytes calldata payload) external {
        // Relayers use the newest event. Code could put it into a receipt that is too large, and so block the message.
        require(msg.sender == tx.origin && msg.sender.code.length == 0, CallerHasCode());
        require(sent[sequence].digest == keccak256(abi.encode(sender, recipient, payload)), UnknownMessage(sequence));
        sent[sequence].blockNumber = block.number;
        emit MessageRepeated(bytes32(sequence), sender, recipient, payload, 0, new bytes[](0));
    }

    /// `index` and `path` lead to the receipt that has the event of the message.
    function deliver(uint256 sequence, CertifiedHeader calldata certified, uint256 index, bytes[] calldata path) external {
        require(isOpen(), Closed());
        require(!isDelivered(sequence), AlreadyDelivered(sequence));
        _delivered[sequence >> 8] |= 1 << (sequence & 255);
        deliveredCount++;
        _pass(bytes32(sequence), _eventIn(lightClient.verifyReceipt(certified, index, path), sequence));
    }

    function isDelivered(uint256 sequence) public view returns (bool) {
        return (_delivered[sequence >> 8] >> (sequence & 255)) & 1 == 1;
    }

    /// Up to `limit` undelivered messages from `first` to `last`. The search continues at `next`.
    function undelivered(uint256 first, uint256 last, uint256 limit) external view returns (uint256[] memory found, uint256 next) {
        found = new uint256[](limit);
        uint256 count;
        for (next = first; next <= last && next < first + SCAN_MAX && count < limit;) {
            if (_delivered[next >> 8] == type(uint256).max) next = (next | 255) + 1;
            else if (isDelivered(next++)) continue;
            else found[count++] = next - 1;
        }
        assembly ("memory-safe") {
            mstore(found, count)
        }
    }

    function _pass(bytes32 id, bytes memory data) private {
        (bytes memory sender, bytes memory recipient, bytes memory payload) = abi.decode(data, (bytes, bytes, bytes));
        address target = _addressOn(block.chainid, recipient);
        emit MessageDelivered(id, target);
        (bool isDone, bytes memory answer) = target.call(abi.encodeCall(IERC7786Recipient.receiveMessage, (id, sender, payload)));
        require(
            isDone && answer.length == 32 && bytes32(answer) == IERC7786Recipient.receiveMessage.selector,
            RecipientFailed(target, answer)
        );
    }

    /// Returns the data of the event. The receipt of a failed transaction has no events.
    function _eventIn(bytes memory receipt, uint256 sequence) private view returns (bytes memory) {
        // The first byte of a receipt can be the type of its transaction.
        Memory.Slice untyped = Memory.slice(Memory.asSlice(receipt), receipt[0] < 0x80 ? 1 : 0);
        Memory.Slice[] memory logs = RLP.readList(RLP.readList(untyped)[3]);
        for (uint256 i; i < logs.length; i++) {
            Memory.Slice[] memory log = RLP.readList(logs[i]);
            if (RLP.readAddress(log[0]) != remoteGateway) continue;
            Memory.Slice[] memory topics = RLP.readList(log[1]);
            bytes32 kind = RLP.readBytes32(topics[0]);
            if (kind != MessageSent.selector && kind != MessageRepeated.selector) continue;
            if (RLP.readUint256(topics[1]) == sequence) return RLP.readBytes(log[2]);
        }
        revert UnknownMessage(sequence);
    }

    /// Accepts only the shortest encoding, because recipients compare addresses as bytes.
    function _addressOn(uint256 chainId, bytes memory encoded) private pure returns (address target) {
        (,, target) = InteroperableAddress.tryParseEvmV1(encoded);
        require(target != address(0) && Bytes.equal(encoded, InteroperableAddress.formatEvmV1(chainId, target)), WrongDestination());
    }
}
