// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {ERC7786Recipient} from "@openzeppelin/contracts/crosschain/ERC7786Recipient.sol";
import {Bytes} from "@openzeppelin/contracts/utils/Bytes.sol";
import {InteroperableAddress} from "@openzeppelin/contracts/utils/draft-InteroperableAddress.sol";
import {ReentrancyGuardTransient} from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import {Gateway, LEDGER} from "./Gateway.sol";

/// One end of a token's bridge. It pays or refuses each transfer of the other end once, and refunds each own transfer at most once.
/// It remembers both when it moves to a new gateway. The owner of the ledger governs it.
abstract contract TokenEnd is ERC7786Recipient, ReentrancyGuardTransient {
    enum Kind {
        Transfer,
        /// A transfer of a former bridge, whose outcome its sender does not know.
        Resent,
        Refund,
        /// After a move, the token reports its supply in `amount`, and the vault answers when it covers that supply.
        Supply,
        Covered
    }

    enum Outcome {
        None,
        Paid,
        Refused
    }

    /// A transfer. Its hash is its id. A restored ledger repeats indexes, but has another `cluster`.
    struct Crossing {
        bytes32 cluster;
        uint64 index;
        address from;
        address to;
        uint256 amount;
    }

    struct Sent {
        Crossing transfer;
        /// The values of `moves` when it was sent first, and last.
        uint32 firstOn;
        uint32 lastOn;
        bool isRefunded;
    }

    uint256 public immutable remoteChainId;
    address public immutable counterpart;
    uint256 public immutable periodSeconds;
    Gateway public gateway;
    uint32 public moves;
    /// False from a move until the vault covers the supply.
    bool public isReady = true;
    /// Payments and refunds in one period together.
    uint256 public limit;
    Sent[] public sent;
    mapping(bytes32 id => Outcome) public outcomeOf;
    uint256 private _period;
    uint256 private _outflow;

    event TransferSent(bytes32 indexed id, Crossing transfer);
    event TransferPaid(bytes32 indexed id, Crossing transfer);
    event TransferRefused(bytes32 indexed id, Crossing transfer);
    event TransferRefunded(bytes32 indexed id, Crossing transfer);
    event Moved(Gateway gateway);
    event LimitSet(uint256 limit);

    error NotOwner();
    error InvalidSettings();
    error NotReady();
    error WrongDestination();
    /// A larger transfer could not be refunded.
    error AboveLimit(uint256 limit);
    error LimitReached(uint256 until);
    error NotClosed();
    /// The gateway is closed, or leads to another chain.
    error WrongGateway();
    error NothingToResend();
    error UnexpectedMessage();
    error RefundFailed();

    modifier onlyOwner() {
        require(msg.sender == LEDGER.owner(), NotOwner());
        _;
    }

    constructor(Gateway first, address counterpart_, uint256 limit_, uint256 periodSeconds_) {
        require(counterpart_ != address(0) && periodSeconds_ > 0, InvalidSettings());
        (gateway, counterpart, limit, periodSeconds) = (first, counterpart_, limit_, periodSeconds_);
        remoteChainId = first.remoteChainId();
    }

    /// `recipient` is an address on the other chain, by ERC-7930.
    function crosschainTransfer(bytes calldata recipient, uint256 amount) external nonReentrant returns (bytes32 id) {
        (uint256 chainId, address to) = InteroperableAddress.parseEvmV1Calldata(recipient);
        require(chainId == remoteChainId && to != address(0), WrongDestination());
        require(isReady, NotReady());
        require(amount <= limit, AboveLimit(limit));
        Crossing memory transfer = Crossing(gateway.cluster(), uint64(sent.length), msg.sender, to, amount);
        sent.push(Sent(transfer, moves, moves, false));
        id = keccak256(abi.encode(transfer));
        emit TransferSent(id, transfer);
        _send(Kind.Transfer, transfer);
        _take(msg.sender, amount);
    }

    /// Settles a transfer of a former bridge. Any account may call it, once for each transfer and bridge.
    function resend(uint256 index) external nonReentrant {
        Sent storage record = sent[index];
        require(isReady, NotReady());
        require(record.lastOn < moves && !record.isRefunded, NothingToResend());
        record.lastOn = moves;
        _send(Kind.Resent, record.transfer);
    }

    function moveTo(Gateway next) external onlyOwner nonReentrant {
        require(!gateway.isOpen(), NotClosed());
        require(next.isOpen() && next.remoteChainId() == remoteChainId, WrongGateway());
        (gateway, isReady) = (next, false);
        moves++;
        emit Moved(next);
        _moved();
    }

    function setLimit(uint256 next) external onlyOwner {
        limit = next;
        emit LimitSet(next);
    }

    function sentCount() external view returns (uint256) {
        return sent.length;
    }

    function _isAuthorizedGateway(address caller, bytes calldata sender) internal view override returns (bool) {
        return caller == address(gateway) && Bytes.equal(sender, _counterpart());
    }

    /// After a revert, the message stays undelivered, and a relayer tries again.
    function _processMessage(address, bytes32, bytes calldata, bytes calldata payload) internal override nonReentrant {
        (Kind kind, Crossing memory transfer) = abi.decode(payload, (Kind, Crossing));
        if (kind == Kind.Supply || kind == Kind.Covered) {
            require(!isReady, UnexpectedMessage());
            isReady = true;
            return _open(kind, transfer.amount);
        }
        require(isReady, NotReady());
        if (kind == Kind.Refund) _refund(transfer);
        else _receive(transfer, kind == Kind.Resent);
    }

    function _receive(Crossing memory transfer, bool isOld) private {
        bytes32 id = keccak256(abi.encode(transfer));
        if (outcomeOf[id] == Outcome.Paid) return;
        bool isBacked = !isOld || _back(transfer.amount);
        bool isPayable = isBacked && outcomeOf[id] == Outcome.None && transfer.amount <= limit && transfer.to != address(this);
        if (isPayable && _pay(transfer.to, transfer.amount)) {
            outcomeOf[id] = Outcome.Paid;
            emit TransferPaid(id, transfer);
        } else {
            outcomeOf[id] = Outcome.Refused;
            emit TransferRefused(id, transfer);
            _send(Kind.Refund, transfer);
        }
    }

    function _refund(Crossing memory transfer) private {
        Sent storage record = sent[transfer.index];
        bytes32 id = keccak256(abi.encode(transfer));
        require(id == keccak256(abi.encode(record.transfer)) && record.lastOn == moves, UnexpectedMessage());
        if (record.isRefunded) return;
        record.isRefunded = true;
        emit TransferRefunded(id, transfer);
        // The vault has backed a refund of the bridged token before it sent the refusal.
        if (record.firstOn < moves) _back(transfer.amount);
        require(_pay(transfer.from, transfer.amount), RefundFailed());
    }

    function _pay(address to, uint256 amount) private returns (bool isPaid) {
        uint256 period = block.timestamp / periodSeconds;
        uint256 outflow = (period > _period ? 0 : _outflow) + amount;
        require(outflow <= limit, LimitReached((period + 1) * periodSeconds));
        isPaid = _give(to, amount);
        if (isPaid) (_period, _outflow) = (period, outflow);
    }

    function _send(Kind kind, Crossing memory transfer) private {
        gateway.sendMessage(_counterpart(), abi.encode(kind, transfer), new bytes[](0));
    }

    function _signal(Kind kind, uint256 amount) internal {
        _send(kind, Crossing(0, 0, address(0), address(0), amount));
    }

    function _counterpart() private view returns (bytes memory) {
        return InteroperableAddress.formatEvmV1(remoteChainId, counterpart);
    }

    function _take(address from, uint256 amount) internal virtual;

    /// Returns false if the token refuses.
    function _give(address to, uint256 amount) internal virtual returns (bool);

    /// Sets tokens aside for a transfer of a former bridge. Returns false if this end holds none.
    function _back(uint256 amount) internal virtual returns (bool);

    function _moved() internal virtual {}

    /// Takes the first message after a move.
    function _open(Kind kind, uint256 amount) internal virtual;
}
