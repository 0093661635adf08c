export interface Artifact {
  readonly abi: readonly object[];
  readonly bytecode: `0x${string}`;
  readonly deployedBytecode: `0x${string}`;
}

export function artifactOf(name: string, source?: string): Artifact;
