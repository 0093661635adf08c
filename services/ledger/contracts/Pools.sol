// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {IERC6372} from "@openzeppelin/contracts/interfaces/IERC6372.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {Checkpoints} from "@openzeppelin/contracts/utils/structs/Checkpoints.sol";
import {Governed} from "./Governed.sol";

/// The tokens that holders have bonded to each candidate, their weights, their fees and their votes. No function loops over
/// holders. The supply is below 2^128, so no sum overflows.
///
/// Each change of a position makes a new revision, and each committee rests on the positions of one revision. Exactly these
/// positions earn the fees of that committee, and bear its offences.
abstract contract Pools is Governed, IERC6372 {
    using Checkpoints for Checkpoints.Trace208;

    struct Pool {
        uint128 bonded;
        /// Of 10,000.
        uint16 commission;
        bool isSlashed;
        bool isSeated;
        uint48 unseatedAt;
        /// Of a slashed pool: the earliest revision on which an offence rested.
        uint48 firstOffence;
    }

    struct Position {
        /// By revision: the amount, and the lock in the lowest 32 bits.
        Checkpoints.Trace208 history;
        /// `claim` has passed so many entries of the history, and has paid up to these fees for one unit of weight.
        uint32 claimedEntries;
        uint208 claimedPerWeight;
        /// `collect` has passed so many offences of the pool. The most tokens behind one of them are liable.
        uint32 collectedOffences;
        uint128 liable;
        uint128 burned;
    }

    struct Withdrawal {
        address candidate;
        uint48 unbondedAt;
        /// The first one without these tokens.
        uint48 revision;
        uint32 lockSeconds;
        uint128 amount;
    }

    uint256 internal constant COMMISSION_MAX = 10_000;
    uint256 private constant FEE_SCALE = 2 ** 80;
    /// Entries of a history for one `claim`. The next call continues.
    uint256 private constant CLAIM_ENTRIES_MAX = 100;
    /// For one `collect`. The offender chooses the number of its offences, and must not lock the tokens of its delegators.
    uint256 private constant COLLECT_OFFENCES_MAX = 32;
    uint256 private constant SLASHED_PERCENT = 5;
    address private constant BURNED = 0x000000000000000000000000000000000000dEaD;

    /// What holders can withdraw or claim, at most. The rest of the balance is fees that the next selection distributes.
    uint256 public reserved;
    uint48 public revision;
    mapping(address candidate => Pool) internal _pools;
    /// By revision.
    mapping(address candidate => Checkpoints.Trace208) internal _weights;
    /// By the revision of the committees: the sum of all fees so far for one unit of weight, times `FEE_SCALE`, modulo 2^208.
    mapping(address candidate => Checkpoints.Trace208) private _feesPerWeight;
    mapping(address candidate => mapping(address holder => Position)) private _positions;
    /// The revisions on which the proven offences rested.
    mapping(address candidate => uint48[]) private _offences;
    mapping(address candidate => mapping(uint48 offence => bool)) private _isProven;
    mapping(address holder => address[]) private _poolsOf;
    mapping(address candidate => uint256) private _commissions;
    mapping(address holder => Withdrawal[]) private _withdrawals;
    mapping(address holder => Checkpoints.Trace208) private _votes;
    Checkpoints.Trace208 private _totalVotes;
    /// By revision: the time at which the first committee began that rests on it.
    Checkpoints.Trace208 private _selections;

    event Bonded(address indexed candidate, address indexed holder, uint256 amount, uint256 lockSeconds);
    event Unbonded(address indexed candidate, address indexed holder, uint256 amount, uint256 withdrawal);
    event Withdrawn(address indexed holder, uint256 withdrawal, uint256 amount);
    event Claimed(address indexed holder, uint256 amount);
    event Slashed(address indexed candidate, uint48 revision);
    event Burned(address indexed candidate, address indexed holder, uint256 amount);

    error LockOutOfBounds(uint256 least, uint256 most);
    error NotBonded(uint256 bonded);
    error NoWithdrawal();
    /// `releasedAt` is 0 while the present committee still rests on these tokens.
    error StillLocked(uint256 releasedAt);
    /// The pool has more offences than one call can examine. Call `collect`, and try again.
    error CollectFirst();
    error TransferFailed();
    error FutureLookup();

    /// Makes the notice period of a position longer, and so adds weight.
    function lock(address candidate, uint32 lockSeconds) external {
        collect(candidate, msg.sender);
        require(_amountOf(candidate, msg.sender) > 0, NotBonded(0));
        _bond(candidate, msg.sender, 0, lockSeconds);
    }

    function withdraw(uint256 id) external {
        require(id < _withdrawals[msg.sender].length && _withdrawals[msg.sender][id].amount > 0, NoWithdrawal());
        Withdrawal memory withdrawal = _withdrawals[msg.sender][id];
        uint256 releasedAt = _releasedAt(withdrawal);
        require(releasedAt != 0 && releasedAt <= block.timestamp, StillLocked(releasedAt));
        delete _withdrawals[msg.sender][id];
        require(collect(withdrawal.candidate, msg.sender), CollectFirst());
        uint128 loss = _lossOf(withdrawal, msg.sender);
        emit Withdrawn(msg.sender, id, withdrawal.amount - loss);
        if (loss > 0) _burn(withdrawal.candidate, msg.sender, loss);
        _pay(msg.sender, withdrawal.amount - loss);
    }

    /// Pays the sender's fees from this pool. Those of the candidate include its commission.
    function claim(address candidate) external {
        Position storage position = _positions[candidate][msg.sender];
        (uint256 amount, uint32 entries, uint208 perWeight) = _earned(candidate, msg.sender);
        require(amount > 0 || entries == position.claimedEntries + CLAIM_ENTRIES_MAX, ZeroAmount());
        (position.claimedEntries, position.claimedPerWeight) = (entries, perWeight);
        if (candidate == msg.sender) _commissions[candidate] = 0;
        emit Claimed(msg.sender, amount);
        _pay(msg.sender, amount);
    }

    /// Burns the holder's part of a slash from its position, and so ends the votes of these tokens. Any account may call it.
    /// Returns false if offences are left for the next call.
    function collect(address candidate, address holder) public returns (bool isComplete) {
        Position storage position = _positions[candidate][holder];
        (uint128 amount, uint32 lockSeconds) = _unpack(position.history.latest());
        (uint128 loss,) = _debtOf(candidate, holder);
        (position.liable, position.collectedOffences) = _liableOf(candidate, holder);
        isComplete = position.collectedOffences == _offences[candidate].length;
        if (loss == 0) return isComplete;
        _setPosition(candidate, holder, amount - loss, lockSeconds);
        _burn(candidate, holder, loss);
    }

    /// As after `collect`. `fees` is what `claim` would pay.
    function positionOf(address candidate, address holder)
        external
        view
        returns (uint128 amount, uint32 lockSeconds, uint256 weight, uint256 fees)
    {
        (amount, lockSeconds) = _unpack(_positions[candidate][holder].history.latest());
        (uint128 loss,) = _debtOf(candidate, holder);
        amount -= loss;
        weight = _weightOf(_pack(amount, lockSeconds));
        (fees,,) = _earned(candidate, holder);
    }

    /// Each candidate to which the holder has ever bonded, also if that candidate has left.
    function poolsOf(address holder) external view returns (address[] memory) {
        return _poolsOf[holder];
    }

    function withdrawalCount(address holder) external view returns (uint256) {
        return _withdrawals[holder].length;
    }

    /// `amount` is what `withdraw` would pay, and 0 afterwards. `releasedAt` is as in `StillLocked`.
    function withdrawalOf(address holder, uint256 id)
        external
        view
        returns (address candidate, uint256 amount, uint256 releasedAt)
    {
        require(id < _withdrawals[holder].length, NoWithdrawal());
        Withdrawal memory withdrawal = _withdrawals[holder][id];
        return (withdrawal.candidate, withdrawal.amount - _lossOf(withdrawal, holder), _releasedAt(withdrawal));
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
        Checkpoints.Trace208 storage history = _positions[candidate][holder].history;
        (uint128 before, uint32 least) = _unpack(history.latest());
        if (before == 0) least = 0;
        require(lockSeconds >= least && lockSeconds <= longestLockSeconds, LockOutOfBounds(least, longestLockSeconds));
        if (history.length() == 0) _poolsOf[holder].push(candidate);
        reserved += amount;
        _setPosition(candidate, holder, before + uint128(amount), lockSeconds);
        emit Bonded(candidate, holder, amount, lockSeconds);
    }

    function _unbond(address candidate, uint128 amount) internal returns (uint256 id) {
        collect(candidate, msg.sender);
        (uint128 before, uint32 lockSeconds) = _unpack(_positions[candidate][msg.sender].history.latest());
        require(amount > 0, ZeroAmount());
        require(amount <= before, NotBonded(before));
        _setPosition(candidate, msg.sender, before - amount, lockSeconds);
        id = _withdrawals[msg.sender].length;
        _withdrawals[msg.sender].push(Withdrawal(candidate, clock(), revision, lockSeconds, amount));
        emit Unbonded(candidate, msg.sender, amount, id);
    }

    /// Each offence counts. If one could replace another, the offender would report a term that rests on the tokens of others.
    function _slash(address candidate, uint48 offence) internal returns (bool) {
        Pool storage pool = _pools[candidate];
        if (_isProven[candidate][offence]) return false;
        _isProven[candidate][offence] = true;
        _offences[candidate].push(offence);
        if (!pool.isSlashed || offence < pool.firstOffence) (pool.isSlashed, pool.firstOffence) = (true, offence);
        emit Slashed(candidate, offence);
        collect(candidate, candidate);
        return true;
    }

    /// The weight that earns the fees of the present committee.
    function _earningWeightOf(address candidate) internal view returns (uint256) {
        return _pools[candidate].isSlashed ? 0 : _weights[candidate].upperLookupRecent(_countedRevision());
    }

    function _reward(address candidate, uint256 fees) internal {
        uint256 weight = _earningWeightOf(candidate);
        if (fees == 0 || weight == 0) return;
        uint256 commission = (fees * _pools[candidate].commission) / COMMISSION_MAX;
        _commissions[candidate] += commission;
        Checkpoints.Trace208 storage sums = _feesPerWeight[candidate];
        sums.push(_countedRevision(), uint208(sums.latest() + ((fees - commission) * FEE_SCALE) / weight));
        reserved += fees;
    }

    function _recordSelection(uint48 counted) internal {
        if (counted > _countedRevision()) _selections.push(counted, clock());
    }

    function _amountOf(address candidate, address holder) internal view returns (uint128 amount) {
        (amount,) = _unpack(_positions[candidate][holder].history.latest());
    }

    /// The revision on which the present committee rests.
    function _countedRevision() private view returns (uint48 counted) {
        (, counted,) = _selections.latestCheckpoint();
    }

    function _setPosition(address candidate, address holder, uint128 amount, uint32 lockSeconds) private {
        uint208 entry = _pack(amount, lockSeconds);
        (uint208 old,) = _positions[candidate][holder].history.push(++revision, entry);
        _pools[candidate].bonded = _pools[candidate].bonded - uint128(old >> 32) + amount;
        (uint208 before, uint208 weight) = (_weightOf(old), _weightOf(entry));
        _replace(_weights[candidate], revision, before, weight);
        _replace(_votes[holder], clock(), before, weight);
        _replace(_totalVotes, clock(), before, weight);
    }

    function _replace(Checkpoints.Trace208 storage sum, uint48 key, uint208 before, uint208 weight) private {
        sum.push(key, sum.latest() - before + weight);
    }

    /// Each entry of the history earns from the committees whose revision lies before the next entry.
    function _earned(address candidate, address holder) private view returns (uint256 fees, uint32 entries, uint208 perWeight) {
        Position storage position = _positions[candidate][holder];
        Checkpoints.Trace208 storage history = position.history;
        if (candidate == holder) fees = _commissions[candidate];
        (entries, perWeight) = (position.claimedEntries, position.claimedPerWeight);
        for (uint256 end = entries + CLAIM_ENTRIES_MAX; entries < end; entries++) {
            uint48 next = entries < history.length() ? history.at(entries)._key : type(uint48).max;
            uint208 sum = _feesPerWeight[candidate].upperLookupRecent(next - 1);
            // The product is a holder's fees times `FEE_SCALE`, so it is below 2^208.
            unchecked {
                if (entries > 0) fees += (uint256(sum - perWeight) * _weightOf(history.at(entries - 1)._value)) / FEE_SCALE;
            }
            perWeight = sum;
            if (next > _countedRevision()) break;
        }
    }

    /// The values of `liable` and `collectedOffences` after the next `collect`.
    function _liableOf(address candidate, address holder) private view returns (uint128 liable, uint32 count) {
        Position storage position = _positions[candidate][holder];
        uint48[] storage offences = _offences[candidate];
        (liable, count) = (position.liable, position.collectedOffences);
        for (uint256 end = Math.min(offences.length, count + COLLECT_OFFENCES_MAX); count < end; count++) {
            (uint128 amount,) = _unpack(position.history.upperLookupRecent(offences[count]));
            if (amount > liable) liable = amount;
        }
    }

    /// The holder's part of a slash that is not burned yet. Its position pays first, and its withdrawals pay the rest.
    function _debtOf(address candidate, address holder) private view returns (uint128 ofPosition, uint128 rest) {
        (uint256 liable,) = _liableOf(candidate, holder);
        uint256 debt = (liable * SLASHED_PERCENT) / 100 - _positions[candidate][holder].burned;
        ofPosition = uint128(Math.min(debt, _amountOf(candidate, holder)));
        rest = uint128(debt) - ofPosition;
    }

    function _lossOf(Withdrawal memory withdrawal, address holder) private view returns (uint128) {
        if (withdrawal.revision <= _pools[withdrawal.candidate].firstOffence) return 0;
        (, uint128 rest) = _debtOf(withdrawal.candidate, holder);
        return uint128(Math.min(rest, (withdrawal.amount * SLASHED_PERCENT + 99) / 100));
    }

    function _burn(address candidate, address holder, uint128 amount) private {
        _positions[candidate][holder].burned += amount;
        emit Burned(candidate, holder, amount);
        _pay(BURNED, amount);
    }

    function _pack(uint128 amount, uint32 lockSeconds) private pure returns (uint208) {
        return (uint208(amount) << 32) | lockSeconds;
    }

    function _unpack(uint208 entry) private pure returns (uint128 amount, uint32 lockSeconds) {
        return (uint128(entry >> 32), uint32(entry));
    }

    function _weightOf(uint208 entry) private view returns (uint208) {
        (uint208 amount, uint32 lockSeconds) = _unpack(entry);
        return amount + (amount * lockSeconds) / longestLockSeconds;
    }

    /// The unbonding time begins when no committee rests on the tokens: after a selection with later weights, or without a seat.
    function _releasedAt(Withdrawal memory withdrawal) private view returns (uint256) {
        Pool storage pool = _pools[withdrawal.candidate];
        uint256 freeAt = _selections.lowerLookup(withdrawal.revision);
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
