// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {Arrays} from "@openzeppelin/contracts/utils/Arrays.sol";
import {ECDSA} from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";
import {EIP712} from "@openzeppelin/contracts/utils/cryptography/EIP712.sol";

/// One price: the median of the signed reports of at least 2f + 1 reporters. If at most f reporters are false, the price is between
/// two honest reports. Any account may submit the reports. Aave reads the price as that of a Chainlink feed.
contract MedianOracle is EIP712("MedianOracle", "1") {
    uint256 private constant REPORTERS_MAX = 100;
    bytes32 private constant REPORT = keccak256("Report(uint64 round,uint128 price,uint64 time)");
    /// The clock of a reporter may be ahead of the chain's by so many seconds.
    uint256 private constant CLOCK_SKEW = 30;

    struct Report {
        uint128 price;
        uint64 time;
        bytes signature;
    }

    uint256 public immutable faults;
    /// For a report, and for the price.
    uint256 public immutable maxAgeSeconds;
    mapping(address => bool) public isReporter;
    /// Reports are signed for the next round, so each counts once.
    uint64 public round;
    uint64 public updatedAt;
    uint128 private _price;

    event PriceReported(uint64 indexed round, uint128 price);

    error InvalidReporters();
    error TooFewReports(uint256 needed);
    /// Also for a report that was altered, or was signed for another round, oracle or chain.
    error UnknownReporter(uint256 index);
    error RepeatedOrUnsorted(uint256 index);
    error InvalidReport(uint256 index);
    error StalePrice(uint64 updatedAt);

    constructor(address[] memory reporters, uint256 faults_, uint256 maxAgeSeconds_) {
        require(reporters.length > 2 * faults_ && reporters.length <= REPORTERS_MAX, InvalidReporters());
        for (uint256 i; i < reporters.length; i++) {
            require(reporters[i] != address(0) && !isReporter[reporters[i]], InvalidReporters());
            isReporter[reporters[i]] = true;
        }
        (faults, maxAgeSeconds) = (faults_, maxAgeSeconds_);
    }

    /// The reports are in the order of the reporters' addresses.
    function submit(Report[] calldata reports) external {
        require(reports.length > 2 * faults, TooFewReports(2 * faults + 1));
        round++;
        uint256[] memory prices = new uint256[](reports.length);
        uint256[] memory times = new uint256[](reports.length);
        address previous;
        for (uint256 i; i < reports.length; i++) {
            Report calldata report = reports[i];
            bytes32 hash = _hashTypedDataV4(keccak256(abi.encode(REPORT, round, report.price, report.time)));
            (address reporter,,) = ECDSA.tryRecoverCalldata(hash, report.signature);
            require(isReporter[reporter], UnknownReporter(i));
            require(reporter > previous, RepeatedOrUnsorted(i));
            bool isFresh = report.time <= block.timestamp + CLOCK_SKEW && block.timestamp <= report.time + maxAgeSeconds;
            require(report.price > 0 && isFresh, InvalidReport(i));
            (previous, prices[i], times[i]) = (reporter, report.price, report.time);
        }
        _price = uint128(Arrays.sort(prices)[reports.length / 2]);
        updatedAt = uint64(Arrays.sort(times)[reports.length / 2]);
        emit PriceReported(round, _price);
    }

    /// Reverts without a fresh price, so that no loan rests on an old one.
    function latestAnswer() external view returns (int256) {
        require(round > 0 && block.timestamp <= updatedAt + maxAgeSeconds, StalePrice(updatedAt));
        return int256(uint256(_price));
    }
}
