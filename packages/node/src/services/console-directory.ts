// Where the files of the console are: in the package's own folder, whether run from source, from a bundle or from `dist`. All three
// are two folders below the package.
import { join } from "node:path";

export const CONSOLE_DIRECTORY: string = join(import.meta.dirname, "../../console");
