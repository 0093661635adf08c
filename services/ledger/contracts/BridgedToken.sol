// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {Gateway} from "./Gateway.sol";
import {TokenEnd} from "./TokenEnd.sol";

/// Mints a token for each one that a `TokenVault` locks on another chain. It has 18 decimals.
contract BridgedToken is ERC20, TokenEnd {
    constructor(string memory name_, string memory symbol_, Gateway first, address vault, uint256 limit_, uint256 periodSeconds_)
        ERC20(name_, symbol_)
        TokenEnd(first, vault, limit_, periodSeconds_)
    {}

    function _take(address from, uint256 amount) internal override {
        _burn(from, amount);
    }

    function _give(address to, uint256 amount) internal override returns (bool) {
        _mint(to, amount);
        return true;
    }

    /// So a deposit of a former bridge is refunded by the vault, which knows whether it has the tokens.
    function _back(uint256) internal pure override returns (bool) {
        return false;
    }

    /// The supply cannot change until the vault has answered.
    function _moved() internal override {
        _signal(Kind.Supply, totalSupply());
    }

    function _open(Kind kind, uint256) internal pure override {
        require(kind == Kind.Covered, UnexpectedMessage());
    }
}
