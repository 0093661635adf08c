// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {IERC6372} from "@openzeppelin/contracts/interfaces/IERC6372.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {Checkpoints} from "@openzeppelin/contracts/utils/structs/Checkpoints.sol";
import {Governed} from "./Governed.sol";

/// The tokens that holders have bonded to each candidate, their weights, their fees and their votes. No function loops over
/// holders. The supply is below 2^128, so no sum overflows.
abstract contract Pools is Governed, IERC6372 {
    using Checkpoints for Checkpoints.Trace208;

    struct Pool {
        /// Before a slash. Each withdrawal from a slashed pool bears its part.
        uint128 bonded;
        uint128 unbonding;
        uint256 weight;
        /// The sum of all fees for one unit of weight, times `FEE_SCALE`.
        uint256 feesPerWeight;
        /// Of 10,000.
        uint16 commission;
        bool isSlashed;
        bool isSeated;
        uint48 unseatedAt;
    }

    struct Position {
        uint128 amount;
        uint32 lockSeconds;
        bool isListed;
        uint256 feesPerWeight;
    }

    struct Withdrawal {
        address candidate;
        uint48 unbondedAt;
        uint32 lockSeconds;
        uint128 amount;
    }

    uint256 internal constant COMMISSION_MAX = 10_000;
    uint256 private constant FEE_SCALE = 2 ** 96;
    uint256 private constant SLASHED_PERCENT = 5;
    address private constant BURNED = 0x000000000000000000000000000000000000dEaD;

    /// What holders can withdraw or claim, at most. The rest of the balance is fees that the next selection distributes.
    uint256 public reserved;
    mapping(address candidate => Pool) internal _pools;
    mapping(address candidate => mapping(address holder => Position)) internal _positions;
    mapping(address holder => address[]) private _poolsOf;
    mapping(address holder => uint256) private _fees;
    mapping(address holder => Withdrawal[]) private _withdrawals;
    mapping(address holder => Checkpoints.Trace208) private _votes;
    Checkpoints.Trace208 private _totalVotes;
    /// From the time of a selection's weights to the time at which its committee began.
    Checkpoints.Trace208 private _selections;

    event Bonded(address indexed candidate, address indexed holder, uint256 amount, uint256 lockSeconds);
    event Unbonded(address indexed candidate, address indexed holder, uint256 amount, uint256 withdrawal);
    event Withdrawn(address indexed holder, uint256 withdrawal, uint256 amount);
    event Claimed(address indexed holder, uint256 amount);
    event Slashed(address indexed candidate, uint256 burned);

    error LockOutOfBounds(uint256 least, uint256 most);
    error NotBonded(uint256 bonded);
    error NoWithdrawal();
    /// `releasedAt` is 0 while the present committee still rests on these tokens.
    error StillLocked(uint256 releasedAt);
    error TransferFailed();
    error FutureLookup();

    /// Makes the notice period of a position longer, and so adds weight.
    function lock(address candidate, uint32 lockSeconds) external {
        require(_positions[candidate][msg.sender].amount > 0, NotBonded(0));
        _bond(candidate, msg.sender, 0, lockSeconds);
    }

    function withdraw(uint256 id) external {
        require(id < _withdrawals[msg.sender].length && _withdrawals[msg.sender][id].amount > 0, NoWithdrawal());
        Withdrawal memory withdrawal = _withdrawals[msg.sender][id];
        uint256 releasedAt = _releasedAt(withdrawal);
        require(releasedAt != 0 && releasedAt <= block.timestamp, StillLocked(releasedAt));
        delete _withdrawals[msg.sender][id];
        _pools[withdrawal.candidate].unbonding -= withdrawal.amount;
        uint256 amount = _valueOf(withdrawal);
        emit Withdrawn(msg.sender, id, amount);
        _pay(msg.sender, amount);
    }

    /// Pays the sender's fees from this pool, and those that earlier calls have credited.
    function claim(address candidate) external {
        _credit(candidate, msg.sender);
        uint256 amount = _fees[msg.sender];
        require(amount > 0, ZeroAmount());
        _fees[msg.sender] = 0;
        emit Claimed(msg.sender, amount);
        _pay(msg.sender, amount);
    }

    /// `fees` is what `claim` would pay.
    function positionOf(address candidate, address holder)
        external
        view
        returns (uint256 amount, uint256 lockSeconds, uint256 weight, uint256 fees)
    {
        Position storage position = _positions[candidate][holder];
        return (position.amount, position.lockSeconds, _weightOf(position), _fees[holder] + _earned(candidate, position));
    }

    /// Each candidate to which the holder has ever bonded, also if that candidate has left.
    function poolsOf(address holder) external view returns (address[] memory) {
        return _poolsOf[holder];
    }

    function withdrawalCount(address holder) external view returns (uint256) {
        return _withdrawals[holder].length;
    }

    /// `amount` is 0 after `withdraw`. `releasedAt` is as in `StillLocked`.
    function withdrawalOf(address holder, uint256 id)
        external
        view
        returns (address candidate, uint256 amount, uint256 releasedAt)
    {
        require(id < _withdrawals[holder].length, NoWithdrawal());
        Withdrawal memory withdrawal = _withdrawals[holder][id];
        return (withdrawal.candidate, _valueOf(withdrawal), _releasedAt(withdrawal));
    }

    /// The votes of a holder are the weights of its positions.
    function getVotes(address holder) external view returns (uint256) {
        return _votes[holder].latest();
    }

    function getPastVotes(address holder, uint256 time) external view returns (uint256) {
        return _votes[holder].upperLookupRecent(_past(time));
    }

    function getPastTotalSupply(uint256 time) external view returns (uint256) {
        return _totalVotes.upperLookupRecent(_past(time));
    }

    function clock() public view returns (uint48) {
        return uint48(block.timestamp);
    }

    function CLOCK_MODE() external pure returns (string memory) {
        return "mode=timestamp";
    }

    function _bond(address candidate, address holder, uint256 amount, uint32 lockSeconds) internal {
        Position storage position = _positions[candidate][holder];
        uint256 least = position.amount == 0 ? 0 : position.lockSeconds;
        require(lockSeconds >= least && lockSeconds <= longestLockSeconds, LockOutOfBounds(least, longestLockSeconds));
        if (!position.isListed) _poolsOf[holder].push(candidate);
        position.isListed = true;
        _pools[candidate].bonded += uint128(amount);
        reserved += amount;
        _setPosition(candidate, holder, position.amount + uint128(amount), lockSeconds);
        emit Bonded(candidate, holder, amount, lockSeconds);
    }

    function _unbond(address candidate, uint128 amount) internal returns (uint256 id) {
        Position storage position = _positions[candidate][msg.sender];
        require(amount > 0, ZeroAmount());
        require(amount <= position.amount, NotBonded(position.amount));
        _pools[candidate].bonded -= amount;
        _pools[candidate].unbonding += amount;
        _setPosition(candidate, msg.sender, position.amount - amount, position.lockSeconds);
        id = _withdrawals[msg.sender].length;
        _withdrawals[msg.sender].push(Withdrawal(candidate, clock(), position.lockSeconds, amount));
        emit Unbonded(candidate, msg.sender, amount, id);
    }

    /// A pool is slashed at most once, and takes no tokens afterwards.
    function _slash(address candidate) internal {
        Pool storage pool = _pools[candidate];
        uint256 burned = ((uint256(pool.bonded) + pool.unbonding) * SLASHED_PERCENT) / 100;
        pool.isSlashed = true;
        emit Slashed(candidate, burned);
        _pay(BURNED, burned);
    }

    function _reward(address candidate, uint256 fees) internal {
        Pool storage pool = _pools[candidate];
        if (pool.isSlashed || pool.weight == 0) return;
        uint256 commission = (fees * pool.commission) / COMMISSION_MAX;
        _fees[candidate] += commission;
        pool.feesPerWeight += ((fees - commission) * FEE_SCALE) / pool.weight;
        reserved += fees;
    }

    function _recordSelection(uint48 weightsAt) internal {
        (, uint48 last,) = _selections.latestCheckpoint();
        if (weightsAt > last) _selections.push(weightsAt, clock());
    }

    function _setPosition(address candidate, address holder, uint128 amount, uint32 lockSeconds) private {
        _credit(candidate, holder);
        Position storage position = _positions[candidate][holder];
        uint208 before = _weightOf(position);
        (position.amount, position.lockSeconds) = (amount, lockSeconds);
        uint208 weight = _weightOf(position);
        _pools[candidate].weight = _pools[candidate].weight - before + weight;
        _votes[holder].push(clock(), _votes[holder].latest() - before + weight);
        _totalVotes.push(clock(), _totalVotes.latest() - before + weight);
    }

    function _credit(address candidate, address holder) private {
        Position storage position = _positions[candidate][holder];
        _fees[holder] += _earned(candidate, position);
        position.feesPerWeight = _pools[candidate].feesPerWeight;
    }

    function _earned(address candidate, Position storage position) private view returns (uint256) {
        return Math.mulDiv(_weightOf(position), _pools[candidate].feesPerWeight - position.feesPerWeight, FEE_SCALE);
    }

    function _weightOf(Position storage position) private view returns (uint208) {
        return position.amount + (uint208(position.amount) * position.lockSeconds) / longestLockSeconds;
    }

    function _valueOf(Withdrawal memory withdrawal) private view returns (uint256) {
        uint256 percent = _pools[withdrawal.candidate].isSlashed ? 100 - SLASHED_PERCENT : 100;
        return (withdrawal.amount * percent) / 100;
    }

    /// The unbonding time begins when no committee rests on the tokens: after a selection with later weights, or without a seat.
    function _releasedAt(Withdrawal memory withdrawal) private view returns (uint256) {
        Pool storage pool = _pools[withdrawal.candidate];
        uint256 freeAt = _selections.lowerLookup(withdrawal.unbondedAt + 1);
        uint256 unseatedAt = Math.max(pool.unseatedAt, withdrawal.unbondedAt);
        if (!pool.isSeated && (freeAt == 0 || unseatedAt < freeAt)) freeAt = unseatedAt;
        if (freeAt == 0) return 0;
        return Math.max(freeAt + unbondingSeconds, withdrawal.unbondedAt + withdrawal.lockSeconds);
    }

    function _past(uint256 time) private view returns (uint48) {
        require(time < clock(), FutureLookup());
        return uint48(time);
    }

    function _pay(address to, uint256 amount) private {
        reserved -= amount;
        (bool isPaid,) = to.call{value: amount}("");
        require(isPaid, TransferFailed());
    }
}
