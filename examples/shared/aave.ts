// A market of Aave v3 that lends USD against GOLD. The treasury supplies the USD, and owns the market.
import { type Address, type Hex, parseUnits, zeroAddress, zeroHash } from "viem";
import { artifact } from "./artifacts.ts";
import { deployer } from "./cluster.ts";
import { type Artifact, type Connection, type Contract, callOf } from "./connection.ts";
import { DECIMALS } from "./oracle.ts";
import { type Treasury, tokens } from "./treasury.ts";

/**
 * The Aave parameters of the token GOLD as collateral, in hundredths of a percent. A user may borrow up to 75 % of the
 * collateral's value. The loan can be liquidated when it exceeds 80 %, and the liquidator gets a bonus of 5 %.
 */
const COLLATERAL = [7500, 8000, 10_500];
/**
 * The parameters of Aave's interest rate strategy, with 27 decimals: the optimal utilization of the supply, followed by the base
 * rates and slopes of the interest.
 */
const RATES = ["0.8", "0", "0.04", "0.6", "0", "0", "0", "0", "0"].map((rate) => parseUnits(rate, 27));

interface Unlinked extends Artifact {
  readonly linkReferences: Record<string, Record<string, readonly { readonly start: number }[]>>;
}

const artifactIn = (file: string) => artifact(`@aave/core-v3/artifacts/${file}/${/(\w+)\.sol$/.exec(file)![1]}.json`);

/** Returns a function that deploys an Aave contract, after deploying and linking the libraries that the contract calls. */
function deployingTo(ledger: Connection) {
  const libraries = new Map<string, Contract>();
  const deploy = async (file: string, ...args: unknown[]): Promise<Contract> => {
    let { abi, bytecode, linkReferences } = artifactIn(file) as Unlinked;
    for (const [library, places] of Object.entries(linkReferences)) {
      if (!libraries.has(library)) libraries.set(library, await deploy(library));
      const digits = libraries.get(library)!.address.slice(2);
      for (const at of Object.values(places).flatMap((each) => each.map(({ start }) => 2 + 2 * start)))
        bytecode = (bytecode.slice(0, at) + digits + bytecode.slice(at + digits.length)) as Hex;
    }
    return await ledger.deploy(deployer, { abi, bytecode }, ...args);
  };
  return (name: string, ...args: unknown[]) => deploy(`contracts/${name}.sol`, ...args);
}

/** Deploys and configures an Aave market, and returns its pool. `feed` is the oracle with the price of GOLD in USD. */
export async function deployAave(ledger: Connection, treasury: Treasury, feed: Contract): Promise<Contract> {
  const deploy = deployingTo(ledger);
  const { gold, safe, usd } = treasury;
  const call = (...words: Parameters<typeof callOf>) => ledger.send(deployer, callOf(...words));
  const provider = await deploy("protocol/configuration/PoolAddressesProvider", "Example", deployer.address);
  const behindProxy = async (name: string, ...args: unknown[]): Promise<Contract> => {
    const { abi, address } = await deploy(`protocol/pool/${name}`, ...args);
    await call(provider, `set${name}Impl`, address);
    return { abi, address: await ledger.read<Address>(provider, `get${name}`) };
  };
  await call(provider, "setACLAdmin", deployer.address);
  const roles = await deploy("protocol/configuration/ACLManager", provider.address);
  await call(provider, "setACLManager", roles.address);
  await call(roles, "addPoolAdmin", deployer.address);
  const sources = [[gold.address], [feed.address], zeroAddress, usd.address, 10 ** DECIMALS];
  await call(provider, "setPriceOracle", (await deploy("misc/AaveOracle", provider.address, ...sources)).address);
  const pool = await behindProxy("Pool", provider.address);
  const configurator = await behindProxy("PoolConfigurator");

  const rates = await deploy("protocol/pool/DefaultReserveInterestRateStrategy", provider.address, ...RATES);
  const templates: Address[] = [];
  for (const name of ["AToken", "StableDebtToken", "VariableDebtToken"])
    templates.push((await deploy(`protocol/tokenization/${name}`, pool.address)).address);
  const reserves = Object.entries({ GOLD: gold, USD: usd }).map(([symbol, { address }]) => {
    const names = ["a", "variableDebt", "stableDebt"].flatMap((kind) => [kind + symbol, kind + symbol]);
    return [...templates, 18, rates.address, address, safe.address, zeroAddress, ...names, "0x"];
  });
  await call(configurator, "initReserves", reserves);
  await call(configurator, "configureReserveAsCollateral", gold.address, ...COLLATERAL);
  await call(configurator, "setReserveBorrowing", usd.address, true);

  // The role with the hash 0 is the admin role, which can grant all other roles.
  await call(roles, "removePoolAdmin", deployer.address);
  await call(roles, "addPoolAdmin", safe.address);
  await call(roles, "grantRole", zeroHash, safe.address);
  await call(roles, "renounceRole", zeroHash, deployer.address);
  await call(provider, "setACLAdmin", safe.address);
  await call(provider, "transferOwnership", safe.address);
  await treasury.execute(callOf(usd, "approve", pool.address, tokens(1_000_000)));
  await treasury.execute(callOf(pool, "supply", usd.address, tokens(1_000_000), safe.address, 0));
  return pool;
}
