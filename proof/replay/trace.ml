(* Reads the words that tools/trace.ts writes, and collects the result of the replay. *)
open Model

(* Ends the replay, because the engine has done something that the model does not allow. *)
let refuse format = Printf.ksprintf (fun text -> print_endline text; exit 1) format

let counts : (string, int) Hashtbl.t = Hashtbl.create 16
let note what = Hashtbl.replace counts what (1 + Option.value ~default:0 (Hashtbl.find_opt counts what))

let word () = Scanf.scanf " %s" Fun.id
let int () = int_of_string (word ())
let flag () = bool_of_string (word ())
let list read = Array.to_list (Array.init (int ()) (fun _ -> read ()))
let name () = Scanf.scanf " %d:%d" (fun author round -> (round, author))

let read_committee () =
  let stakes = Array.of_list (list int) in
  Scanf.scanf " %d %d %d %d %d %d %d %d %d %d %d"
    (fun byzantine quorum skip link readQuorum ownerStake window gcDepth slotDrop slotRegain firstTime ->
      { members = Array.length stakes; stake = Array.get stakes;
        byzantine; quorum; skip; link; readQuorum; ownerStake; window; gcDepth; slotDrop; slotRegain; firstTime })

let read_block () =
  let round, author = name () in
  let strongParents = list int in
  let sameRoundVotes = list int in
  let weakParents = list name in
  Scanf.scanf " %d %B %B %B %B %d %d" (fun previous recovered restarted hasCommands tick time payload ->
    { round; author; previous; strongParents; sameRoundVotes; weakParents;
      recovered; restarted; hasCommands; tick; time; payload })

let print_name (round, author) = Printf.sprintf "%d:%d" author round
let print_block b = print_name (nameOf b)

let print_commit k =
  let names l = String.concat "," (List.map print_name l) in
  let ints l = String.concat "," (List.map string_of_int l) in
  String.concat "|"
    [ print_name k.anchor; names (List.map nameOf k.blocks); names k.covering;
      string_of_int k.logTime; ints k.credits; ints k.writers ]

(* Tables whose keys are the names of blocks. *)
module By_name = Hashtbl.Make (struct
  type t = int * int
  let equal = same
  let hash (round, author) = (31 * round) + author
end)
