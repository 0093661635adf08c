// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {CrosschainLinked} from "@openzeppelin/contracts/crosschain/CrosschainLinked.sol";
import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {ERC20Crosschain} from "@openzeppelin/contracts/token/ERC20/extensions/ERC20Crosschain.sol";

/// Mints a token for each one that a `TokenVault` locks on another chain. It has 18 decimals, and no owner.
contract BridgedToken is ERC20Crosschain {
    constructor(string memory name, string memory symbol, Link[] memory links) ERC20(name, symbol) CrosschainLinked(links) {}
}
