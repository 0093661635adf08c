// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {CrosschainLinked} from "@openzeppelin/contracts/crosschain/CrosschainLinked.sol";
import {BridgeERC20, IERC20} from "@openzeppelin/contracts/crosschain/bridges/BridgeERC20.sol";

/// Locks a token on its own chain, while a `BridgedToken` stands for it on another one. It has no owner.
contract TokenVault is BridgeERC20 {
    constructor(IERC20 token, Link[] memory links) BridgeERC20(token) CrosschainLinked(links) {}
}
