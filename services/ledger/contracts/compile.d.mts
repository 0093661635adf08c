export interface Artifact {
  readonly abi: readonly object[];
  readonly bytecode: `0x${string}`;
  readonly deployedBytecode: `0x${string}`;
}

export function compile(name: string, content: string): Artifact;
export function artifactOf(name: "Validators" | "Governance"): Artifact;
