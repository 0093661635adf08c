// OpenZeppelin's ERC-20, compiled from source. Each holder of `holders` gets tokens.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

const require = createRequire(import.meta.url);

export function tokenCreationCode(holders: readonly string[]): string {
  const mints = holders.map((address) => `_mint(address(uint160(${BigInt(address)})), 1 ether);`).join("\n");
  const content = `import "@openzeppelin/contracts/token/ERC20/ERC20.sol";
    contract Token is ERC20("Token", "TOK") { constructor() { ${mints} } }`;
  const settings = { optimizer: { enabled: true }, outputSelection: { Token: { Token: ["evm.bytecode.object"] } } };
  const input = JSON.stringify({ language: "Solidity", sources: { Token: { content } }, settings });
  const read = (path: string) => ({ contents: readFileSync(require.resolve(path), "utf8") });
  return `0x${JSON.parse(require("solc").compile(input, { import: read })).contracts.Token.Token.evm.bytecode.object}`;
}
