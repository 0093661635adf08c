// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {IERC20, SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import {Gateway} from "./Gateway.sol";
import {TokenEnd} from "./TokenEnd.sol";

/// Locks a token on its own chain, while a `BridgedToken` stands for it on another one. After a move, it opens only if it covers
/// the whole supply of that token, and it settles former transfers only from the rest.
contract TokenVault is TokenEnd {
    using SafeERC20 for IERC20;

    IERC20 public immutable token;
    /// The tokens that stand for the minted ones, and for the transfers under way on the present bridge.
    uint256 public backing;

    /// Any account can transfer the missing tokens to the vault.
    error Shortfall(uint256 missing);

    constructor(IERC20 token_, Gateway first, address bridgedToken, uint256 limit_, uint256 periodSeconds_)
        TokenEnd(first, bridgedToken, limit_, periodSeconds_)
    {
        token = token_;
    }

    function _take(address from, uint256 amount) internal override {
        token.safeTransferFrom(from, address(this), amount);
        _back(amount);
    }

    function _give(address to, uint256 amount) internal override returns (bool isPaid) {
        isPaid = token.trySafeTransfer(to, amount);
        if (isPaid) backing -= amount;
    }

    function _back(uint256 amount) internal override returns (bool) {
        backing += amount;
        uint256 balance = token.balanceOf(address(this));
        if (balance < backing) revert Shortfall(backing - balance);
        return true;
    }

    function _moved() internal override {
        backing = 0;
    }

    function _open(Kind kind, uint256 supply) internal override {
        require(kind == Kind.Supply, UnexpectedMessage());
        _back(supply);
        _signal(Kind.Covered, 0);
    }
}
