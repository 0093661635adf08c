// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {Checkpoints} from "@openzeppelin/contracts/utils/structs/Checkpoints.sol";
import {Certificate, Certificates} from "./Certificates.sol";
import {Pools} from "./Pools.sol";

/// The candidates for the seats of the cluster. The replicas select among them by weight, and report each committee with `seat`.
/// A candidate is named by its bonding account.
contract Validators is Pools {
    using Checkpoints for Checkpoints.Trace208;

    /// What a replica needs to take part. `key` is its Ed25519 key, and `peerAddress` is `host:port`.
    struct Replica {
        bytes32 key;
        address attester;
        string peerAddress;
    }

    struct Candidate {
        string name;
        Replica replica;
        bool isActive;
        /// The changes of the replica in the period from `changesFrom` on.
        uint8 changes;
        uint48 changesFrom;
    }

    struct Term {
        /// Of the positions on which its committee rests.
        uint48 revision;
        /// Its attestations can be slashed before this time. None of these positions is released earlier.
        uint48 liableUntil;
    }

    struct Seat {
        address candidate;
        uint32 stake;
    }

    uint256 private constant CANDIDATES_MAX = 200;
    /// Each change of a member ends an epoch, and the selection waits meanwhile. A return is a change too.
    uint256 private constant CHANGES_MAX = 3;
    bytes32 private constant POSSESSION = keccak256("Possession(address account,bytes32 key)");

    /// The hash of the genesis. A restored cluster has another one.
    bytes32 public cluster;
    /// The hash of the present committee.
    bytes32 public committee;
    mapping(address account => bool) public isApproved;
    mapping(string name => address) public accountOf;
    mapping(address account => Candidate) private _candidates;
    mapping(address attester => address candidate) private _attesters;
    mapping(bytes32 committee => Term) private _terms;
    mapping(bytes32 key => bool) private _usedKeys;
    address[] private _active;
    Seat[] private _seats;

    /// The candidate has registered, has left, is slashed, or has another replica.
    event CandidateChanged(address indexed candidate);
    event Approved(address indexed account, bool isApproved);
    event Seated(bytes32 committee, Seat[] seats);

    error NotApproved();
    error NotCandidate();
    error AlreadyCandidate();
    error Banned();
    error StakeTooLow(uint256 least);
    error CommissionOutOfBounds(uint256 most);
    error InvalidName();
    error NameTaken();
    error InvalidAddress();
    error InvalidKey();
    error KeyUsed();
    error InvalidPossession();
    error TooManyChanges(uint256 allowedAt);
    error InvalidCertificate();
    error NoContradiction();
    /// The committee has never been in office in this cluster, or its term has ended more than the unbonding time ago.
    error NotLiable();
    error NothingToSlash();

    /// Makes the sender a candidate, and bonds the value. A candidate that has left returns with its name and with new keys.
    function register(
        string calldata name,
        Replica calldata replica,
        bytes calldata possession,
        uint32 lockSeconds,
        uint16 commission
    ) external payable {
        require(isApproved[msg.sender] || !_parameters.requiresApproval, NotApproved());
        require(_isAddress(bytes(replica.peerAddress)), InvalidAddress());
        _checkPossession(replica, possession);
        bool isReturning = bytes(_candidates[msg.sender].name).length > 0;
        _enroll(msg.sender, name, replica, msg.value, lockSeconds, commission);
        if (isReturning) _countChange(replica.peerAddress);
    }

    /// Bonds the value to the sender's own pool.
    function bond(uint32 lockSeconds) external payable {
        delegate(msg.sender, lockSeconds);
    }

    function delegate(address candidate, uint32 lockSeconds) public payable {
        require(msg.value > 0, ZeroAmount());
        require(_candidates[candidate].isActive, NotCandidate());
        _bond(candidate, msg.sender, msg.value, lockSeconds);
    }

    /// Returns the id for `withdraw`. A candidate whose own tokens fall below `minStake` leaves.
    function unbond(address candidate, uint128 amount) external returns (uint256 id) {
        id = _unbond(candidate, amount);
        if (candidate == msg.sender && _amountOf(candidate, candidate) < _parameters.minStake) _leave(candidate);
    }

    /// Takes effect at once, also for a member.
    function replaceReplica(Replica calldata replica, bytes calldata possession) external {
        _countChange(replica.peerAddress);
        _checkPossession(replica, possession);
        _setReplica(msg.sender, replica);
    }

    function setPeerAddress(string calldata peerAddress) external {
        _countChange(peerAddress);
        _candidates[msg.sender].replica.peerAddress = peerAddress;
        emit CandidateChanged(msg.sender);
    }

    /// Without the approval, a candidate leaves.
    function approve(address account, bool approved) external onlyOwner {
        isApproved[account] = approved;
        emit Approved(account, approved);
        if (!approved) _leave(account);
    }

    /// Slashes each member that has signed `forged`; one signature suffices. `truth` certifies another hash for that block. It is
    /// not read if the block does not exist yet. Only the present committee counts for it: the keys of an old one could certify a
    /// false block against honest members.
    function slash(Certificate calldata forged, Certificate calldata truth) external {
        if (forged.number < block.number) {
            require(truth.number == forged.number && truth.blockHash != forged.blockHash, NoContradiction());
            require(Certificates.isValid(truth, cluster, block.chainid, committee), InvalidCertificate());
        }
        Term memory term = _terms[Certificates.hashCommittee(cluster, forged.committee)];
        require(block.timestamp < term.liableUntil, NotLiable());
        bytes32 hash = Certificates.hashAttestation(cluster, block.chainid, forged);
        bool hasSlashed = false;
        for (uint256 i; i < forged.signatures.length; i++) {
            address candidate = _attesters[Certificates.signerAt(forged, hash, i)];
            if (candidate == address(0) || !_slash(candidate, term.revision)) continue;
            hasSlashed = true;
            _leave(candidate);
            emit CandidateChanged(candidate);
        }
        require(hasSlashed, NothingToSlash());
    }

    function begin(bytes32 genesisHash) external onlySystem {
        cluster = genesisHash;
    }

    /// For the candidates of the genesis, whose tokens the contract has already.
    function enroll(
        address account,
        string calldata name,
        Replica calldata replica,
        uint128 amount,
        uint32 lockSeconds,
        uint16 commission
    ) external onlySystem {
        isApproved[account] = true;
        _enroll(account, name, replica, amount, lockSeconds, commission);
    }

    /// Distributes the fees among the seats so far, and records the next seats. They rest on the positions of the revision
    /// `counted`. A committee keeps its revision, so another revision needs another term.
    function seat(bytes32 next, Seat[] calldata seats, uint48 counted) external onlySystem {
        uint256 fees = address(this).balance - reserved;
        uint256 total = 0;
        for (uint256 i; i < _seats.length; i++) {
            if (_earningWeightOf(_seats[i].candidate) > 0) total += _seats[i].stake;
        }
        for (uint256 i; i < _seats.length; i++) {
            Seat memory old = _seats[i];
            if (total > 0) _reward(old.candidate, (fees * old.stake) / total);
            (_pools[old.candidate].isSeated, _pools[old.candidate].unseatedAt) = (false, clock());
        }
        delete _seats;
        for (uint256 i; i < seats.length; i++) {
            _seats.push(seats[i]);
            _pools[seats[i].candidate].isSeated = true;
        }
        _recordSelection(counted);
        _terms[committee].liableUntil = clock() + unbondingSeconds;
        _terms[next] = Term(counted, type(uint48).max);
        committee = next;
        emit Seated(next, seats);
    }

    function candidateOf(address account)
        external
        view
        returns (string memory name, Replica memory replica, bool isActive, uint256 weight, Pool memory pool)
    {
        Candidate storage candidate = _candidates[account];
        return (candidate.name, candidate.replica, candidate.isActive, _poolWeight(account), _pools[account]);
    }

    /// The active candidates.
    function weights() external view returns (address[] memory accounts, uint256[] memory values) {
        accounts = _active;
        values = new uint256[](accounts.length);
        for (uint256 i; i < accounts.length; i++) values[i] = _poolWeight(accounts[i]);
    }

    function _enroll(
        address account,
        string calldata name,
        Replica calldata replica,
        uint256 amount,
        uint32 lockSeconds,
        uint16 commission
    ) private {
        Candidate storage candidate = _candidates[account];
        require(!candidate.isActive, AlreadyCandidate());
        require(!_pools[account].isSlashed, Banned());
        bool isNew = bytes(candidate.name).length == 0;
        require(bytes(name).length <= 63 && _isWord(bytes(name), false), InvalidName());
        require(accountOf[name] == (isNew ? address(0) : account), NameTaken());
        // Delegators may have stayed in the pool.
        uint256 commissionMax = isNew ? COMMISSION_MAX : _pools[account].commission;
        require(commission <= commissionMax, CommissionOutOfBounds(commissionMax));
        _bond(account, account, amount, lockSeconds);
        require(_amountOf(account, account) >= _parameters.minStake, StakeTooLow(_parameters.minStake));
        if (_active.length == CANDIDATES_MAX) _displaceLightest(_poolWeight(account));
        (candidate.name, candidate.isActive) = (name, true);
        accountOf[name] = account;
        _pools[account].commission = commission;
        _active.push(account);
        _setReplica(account, replica);
    }

    function _poolWeight(address account) private view returns (uint256) {
        return _weights[account].latest();
    }

    function _displaceLightest(uint256 weight) private {
        address lightest = _active[0];
        for (uint256 i = 1; i < _active.length; i++) {
            if (_poolWeight(_active[i]) < _poolWeight(lightest)) lightest = _active[i];
        }
        require(weight > _poolWeight(lightest), StakeTooLow(_poolWeight(lightest) + 1));
        _leave(lightest);
    }

    /// The tokens stay bonded, and a member keeps its seat until the next selection.
    function _leave(address account) private {
        if (!_candidates[account].isActive) return;
        _candidates[account].isActive = false;
        uint256 i;
        while (_active[i] != account) i++;
        _active[i] = _active[_active.length - 1];
        _active.pop();
        emit CandidateChanged(account);
    }

    /// A key is used once, so a removed replica never returns, and each attestation has one liable pool.
    function _setReplica(address account, Replica calldata replica) private {
        require(replica.key != 0 && replica.attester != address(0), InvalidKey());
        require(!_usedKeys[replica.key] && _attesters[replica.attester] == address(0), KeyUsed());
        _usedKeys[replica.key] = true;
        _attesters[replica.attester] = account;
        _candidates[account].replica = replica;
        emit CandidateChanged(account);
    }

    /// The replica proves its Ed25519 key at each roll call.
    function _checkPossession(Replica calldata replica, bytes calldata possession) private view {
        bytes32 message = keccak256(abi.encode(POSSESSION, msg.sender, replica.key));
        address signer = Certificates.signerOf(Certificates.hashMessage(cluster, block.chainid, message), possession);
        require(signer != address(0) && signer == replica.attester, InvalidPossession());
    }

    function _countChange(string calldata peerAddress) private {
        Candidate storage candidate = _candidates[msg.sender];
        require(candidate.isActive || _pools[msg.sender].isSeated, NotCandidate());
        require(_isAddress(bytes(peerAddress)), InvalidAddress());
        uint256 allowedAt = candidate.changesFrom + _parameters.periodSeconds;
        if (block.timestamp >= allowedAt) (candidate.changes, candidate.changesFrom) = (0, clock());
        require(++candidate.changes <= CHANGES_MAX, TooManyChanges(allowedAt));
    }

    /// A host name, an IPv4 address or an IPv6 address in brackets; then a colon and a port.
    function _isAddress(bytes calldata text) private pure returns (bool) {
        if (text.length > 255) return false;
        uint256 end = text.length;
        uint256 port;
        for (uint256 unit = 1; unit <= 10_000 && end > 0 && text[end - 1] >= "0" && text[end - 1] <= "9"; unit *= 10) {
            port += unit * (uint8(text[--end]) - 48);
        }
        if (port == 0 || port > 65_535 || end < 2 || text[--end] != ":") return false;
        bool isInBrackets = text[0] == "[" && text[end - 1] == "]";
        return isInBrackets ? _isWord(text[1:end - 1], true) : _isWord(text[:end], false);
    }

    function _isWord(bytes calldata text, bool isIpv6) private pure returns (bool) {
        for (uint256 i; i < text.length; i++) {
            bytes1 c = text[i];
            bytes1 lower = c | 0x20;
            bool isLetter = lower >= "a" && lower <= (isIpv6 ? bytes1("f") : bytes1("z"));
            bool isMark = isIpv6 ? c == ":" : c == "-" || c == "_";
            if (!isLetter && !isMark && c != "." && (c < "0" || c > "9")) return false;
        }
        return text.length > 0;
    }
}
