// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {Governor} from "@openzeppelin/contracts/governance/Governor.sol";
import {TimelockController} from "@openzeppelin/contracts/governance/TimelockController.sol";
import {GovernorCountingSimple} from "@openzeppelin/contracts/governance/extensions/GovernorCountingSimple.sol";
import {GovernorSettings} from "@openzeppelin/contracts/governance/extensions/GovernorSettings.sol";
import {GovernorTimelockControl} from "@openzeppelin/contracts/governance/extensions/GovernorTimelockControl.sol";
import {GovernorVotes} from "@openzeppelin/contracts/governance/extensions/GovernorVotes.sol";
import {GovernorVotesQuorumFraction} from
    "@openzeppelin/contracts/governance/extensions/GovernorVotesQuorumFraction.sol";
import {IVotes} from "@openzeppelin/contracts/governance/utils/IVotes.sol";

/// Becomes the owner of `Validators`. Only its governor proposes, and any account executes.
contract Timelock is TimelockController {
    address public immutable governor;

    constructor(uint256 delaySeconds) TimelockController(delaySeconds, _one(msg.sender), _one(address(0)), address(0)) {
        governor = msg.sender;
    }

    function _one(address account) private pure returns (address[] memory accounts) {
        accounts = new address[](1);
        accounts[0] = account;
    }
}

/// OpenZeppelin's governor with a timelock. Holders vote with their weights in `Validators`.
contract Governance is GovernorSettings, GovernorCountingSimple, GovernorVotesQuorumFraction, GovernorTimelockControl {
    struct Summary {
        uint256 id;
        string title;
        ProposalState state;
        uint256 deadline;
        uint256 votesFor;
        uint256 votesAgainst;
    }

    uint256 private constant TITLE_BYTES_MAX = 96;
    uint256 private constant SUMMARIES_MAX = 20;

    uint256[] private _ids;
    mapping(uint256 id => bytes) private _titles;

    /// `threshold` is the weight that a proposer needs. `quorumPercent` of all weight must vote for a proposal or abstain.
    constructor(
        IVotes validators,
        uint48 delaySeconds,
        uint32 votingSeconds,
        uint256 timelockSeconds,
        uint256 threshold,
        uint256 quorumPercent
    )
        Governor("Quorate")
        GovernorSettings(delaySeconds, votingSeconds, threshold)
        GovernorVotes(validators)
        GovernorVotesQuorumFraction(quorumPercent)
        GovernorTimelockControl(new Timelock(timelockSeconds))
    {}

    /// The newest proposals first. Unlike the events, they outlast the history of the ledger.
    function recentProposals() external view returns (Summary[] memory summaries) {
        summaries = new Summary[](_ids.length < SUMMARIES_MAX ? _ids.length : SUMMARIES_MAX);
        for (uint256 i; i < summaries.length; i++) {
            uint256 id = _ids[_ids.length - 1 - i];
            (uint256 against, uint256 approving,) = proposalVotes(id);
            summaries[i] = Summary(id, string(_titles[id]), state(id), proposalDeadline(id), approving, against);
        }
    }

    function _propose(
        address[] memory targets,
        uint256[] memory values,
        bytes[] memory calls,
        string memory description,
        address proposer
    ) internal override returns (uint256 id) {
        id = super._propose(targets, values, calls, description, proposer);
        bytes memory text = bytes(description);
        _ids.push(id);
        for (uint256 i; i < text.length && i < TITLE_BYTES_MAX && text[i] != "\n"; i++) _titles[id].push(text[i]);
    }

    // Solidity requires these overrides.

    function proposalThreshold() public view override(Governor, GovernorSettings) returns (uint256) {
        return super.proposalThreshold();
    }

    function state(uint256 id) public view override(Governor, GovernorTimelockControl) returns (ProposalState) {
        return super.state(id);
    }

    function proposalNeedsQueuing(uint256 id) public view override(Governor, GovernorTimelockControl) returns (bool) {
        return super.proposalNeedsQueuing(id);
    }

    function _queueOperations(uint256 id, address[] memory to, uint256[] memory values, bytes[] memory calls, bytes32 hash)
        internal
        override(Governor, GovernorTimelockControl)
        returns (uint48)
    {
        return super._queueOperations(id, to, values, calls, hash);
    }

    function _executeOperations(uint256 id, address[] memory to, uint256[] memory values, bytes[] memory calls, bytes32 hash)
        internal
        override(Governor, GovernorTimelockControl)
    {
        super._executeOperations(id, to, values, calls, hash);
    }

    function _cancel(address[] memory to, uint256[] memory values, bytes[] memory calls, bytes32 hash)
        internal
        override(Governor, GovernorTimelockControl)
        returns (uint256)
    {
        return super._cancel(to, values, calls, hash);
    }

    function _executor() internal view override(Governor, GovernorTimelockControl) returns (address) {
        return super._executor();
    }
}
