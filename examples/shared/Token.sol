// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";

contract Token is ERC20 {
    constructor(string memory symbol, address holder, uint256 supply) ERC20(symbol, symbol) {
        _mint(holder, supply);
    }
}
