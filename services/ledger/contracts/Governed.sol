// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

/// The parameters of the ledger, their owner, and their hard bounds. The replicas read a change when its block ends.
abstract contract Governed {
    enum List {
        Senders,
        Deployers
    }

    struct Parameters {
        uint8 seats;
        bool isLottery;
        bool requiresApproval;
        bool restrictsSenders;
        bool restrictsDeployers;
        uint16 level;
        uint32 periodSeconds;
        uint64 minGasPrice;
        uint128 minStake;
    }

    /// The sender of the transactions that the replicas add by themselves. No key has this address.
    address internal constant SYSTEM = 0xffffFFFfFFffffffffffffffFfFFFfffFFFfFFfE;
    uint256 private constant SEATS_MIN = 4;
    uint256 private constant SEATS_MAX = 100;
    uint256 private constant GAS_PRICE_MAX = 10_000 gwei;
    uint256 private constant STEP_RATE_MIN = 200_000;
    uint256 private constant STEP_RATE_MAX = 20_000_000;

    address public owner;
    /// Light clients and weights rest on these two, so the owner cannot change them.
    uint32 public unbondingSeconds;
    uint32 public longestLockSeconds;
    Parameters internal _parameters;
    mapping(List => mapping(address => bool)) public isAllowed;

    event OwnershipTransferred(address indexed previousOwner, address indexed newOwner);
    event ParametersChanged(Parameters parameters);
    event StepRateChanged(uint256 indexed steps);
    event Allowed(List indexed list, address indexed account, bool indexed isAllowed);

    error NotOwner();
    error NotSystem();
    error ZeroAddress();
    error SeatsOutOfBounds(uint256 least, uint256 most);
    error PeriodOutOfBounds(uint256 least, uint256 most);
    error GasPriceOutOfBounds(uint256 most);
    error StepRateOutOfBounds();
    error ZeroAmount();
    /// The sender of this transaction must stay allowed. Otherwise no transaction could undo the change.
    error LocksOutSender();

    modifier onlyOwner() {
        _checkOwner();
        _;
    }

    modifier onlySystem() {
        require(msg.sender == SYSTEM, NotSystem());
        _;
    }

    function initialize(address first, uint32 unbonding, uint32 longestLock, Parameters calldata chosen)
        external
        onlySystem
    {
        (unbondingSeconds, longestLockSeconds, _parameters) = (unbonding, longestLock, chosen);
        transferOwnership(first);
        _parametersChanged();
    }

    function parameters() external view returns (Parameters memory) {
        return _parameters;
    }

    function transferOwnership(address next) public onlyOwner {
        require(next != address(0), ZeroAddress());
        emit OwnershipTransferred(owner, next);
        owner = next;
    }

    function setSeats(uint8 seats) external onlyOwner {
        _parameters.seats = seats;
        _parametersChanged();
    }

    function setLottery(bool isLottery) external onlyOwner {
        _parameters.isLottery = isLottery;
        _parametersChanged();
    }

    function setPeriod(uint32 periodSeconds) external onlyOwner {
        _parameters.periodSeconds = periodSeconds;
        _parametersChanged();
    }

    function setMinGasPrice(uint64 minGasPrice) external onlyOwner {
        _parameters.minGasPrice = minGasPrice;
        _parametersChanged();
    }

    /// Present candidates stay, until they unbond below the new amount.
    function setMinStake(uint128 minStake) external onlyOwner {
        _parameters.minStake = minStake;
        _parametersChanged();
    }

    /// Present candidates stay.
    function setRequiresApproval(bool requiresApproval) external onlyOwner {
        _parameters.requiresApproval = requiresApproval;
        _parametersChanged();
    }

    /// The replicas raise their feature level to it when all members support it.
    function setLevel(uint16 level) external onlyOwner {
        _parameters.level = level;
        _parametersChanged();
    }

    /// Sets the steps that all members together may use in a second. The replicas keep the rate: `SETTING.GET step-rate` reads it.
    function setStepRate(uint256 steps) external onlyOwner {
        require(steps >= STEP_RATE_MIN && steps <= STEP_RATE_MAX, StepRateOutOfBounds());
        emit StepRateChanged(steps);
    }

    function restrict(List list, bool isRestricted) external onlyOwner {
        if (list == List.Senders) _parameters.restrictsSenders = isRestricted;
        else _parameters.restrictsDeployers = isRestricted;
        _parametersChanged();
    }

    function allow(List list, address[] calldata accounts, bool allowed) external onlyOwner {
        for (uint256 i; i < accounts.length; i++) {
            isAllowed[list][accounts[i]] = allowed;
            emit Allowed(list, accounts[i], allowed);
        }
        _checkSender();
    }

    function _parametersChanged() private {
        Parameters memory chosen = _parameters;
        require(chosen.seats >= SEATS_MIN && chosen.seats <= SEATS_MAX, SeatsOutOfBounds(SEATS_MIN, SEATS_MAX));
        uint256 periodMax = unbondingSeconds / 2;
        require(chosen.periodSeconds >= 1 && chosen.periodSeconds <= periodMax, PeriodOutOfBounds(1, periodMax));
        require(chosen.minGasPrice <= GAS_PRICE_MAX, GasPriceOutOfBounds(GAS_PRICE_MAX));
        require(chosen.minStake > 0, ZeroAmount());
        _checkSender();
        emit ParametersChanged(chosen);
    }

    /// Each use of a modifier copies its code, and the contract is near the size limit.
    function _checkOwner() private view {
        require(msg.sender == owner || msg.sender == SYSTEM, NotOwner());
    }

    function _checkSender() private view {
        bool mayContinue = !_parameters.restrictsSenders || isAllowed[List.Senders][tx.origin];
        require(mayContinue || msg.sender == SYSTEM, LocksOutSender());
    }
}
