(* Replays the actions of the honest members of one epoch, and keeps the graph that results. *)
open Model
open Trace

type t = {
  committee : committee;
  bad : int -> bool;
  graph : block By_name.t; (* The blocks that count. *)
  heads : int array; (* The highest round of each author in the graph. *)
  authors : member array; (* Crash mode. *)
  signers : signer array; (* Byzantine mode. *)
  signed : (int * int, unit) Hashtbl.t; (* A member and a payload, which is unique within a trace. *)
}

let create c bad =
  { committee = c; bad; graph = By_name.create 64; heads = Array.make (2 * c.members) 0;
    authors = Array.make c.members newMember; signers = Array.make c.members newSigner; signed = Hashtbl.create 64 }

let is_byzantine t = t.committee.byzantine > 0
let has_signed t m b = Hashtbl.mem t.signed (m, b.payload)
let counts t b = test (By_name.find_opt t.graph (nameOf b)) (fun known -> known == b)

let add t b =
  By_name.replace t.graph (nameOf b) b;
  t.heads.(b.author) <- Int.max t.heads.(b.author) b.round

(* The name under which an action is counted, and its words in a message. *)
let describe = function
  | Make b -> ("blocks made", "make " ^ print_block b)
  | Ride (rider, _) -> ("riders", "send the rider " ^ print_block rider)
  | Sync -> ("syncs", "sync a block")
  | Crash -> ("starts", "start without a recovery")
  | Sign b -> ("signatures", "sign " ^ print_block b)
  | LoseDisk -> ("recoveries begun", "begin a recovery")
  | Hear (k, r) -> ("answers to recoveries", Printf.sprintf "get the answer \"round %d\" of member %d" r k)
  | Rejoin highest -> ("recoveries answered", Printf.sprintf "take %d for the highest round of a read quorum" highest)

let perform t m action =
  let c = t.committee and lookup = By_name.find_opt t.graph in
  let kind, words = describe action in
  let apply states on_block = function
    | Some (blocks, state) -> states.(m) <- state; List.iter on_block blocks
    | None -> refuse "member %d may not %s" m words in
  let add_signature b =
    Hashtbl.replace t.signed (m, b.payload) ();
    if isCertified c t.bad (has_signed t) b then add t b in
  if is_byzantine t then
    apply t.signers add_signature (actAsSigner c lookup t.bad (has_signed t) (Array.get t.signers) m action)
  else apply t.authors (add t) (act c lookup (Array.get t.authors) m action);
  note (kind ^ if is_byzantine t then " in Byzantine mode" else " in crash mode")

(* A signer of Signers.v forgets nothing in a crash, so the record must be durable (rule 16). A member may repeat a
   signature at any time. *)
let sign t m b ~is_durable =
  if not is_durable then refuse "member %d signs %s before its record is durable" m (print_block b);
  if not (has_signed t m b) then perform t m (Sign b)

(* A process has read its block log, whose last own block lies in the round `found`. *)
let start t m ~found ~recovers =
  (* A crash can leave blocks on the disk whose sync had not ended. *)
  List.iter (fun b -> if b.round <= found then perform t m Sync) t.authors.(m).written;
  let { durable; written; _ } = t.authors.(m) in
  if List.exists (fun b -> hasRider t.committee b && not b.restarted) written then note "forgotten riders";
  if recovers then perform t m LoseDisk
  else if not (is_byzantine t) then begin
    if durable.round <> found then refuse "member %d finds round %d instead of %d" m found durable.round;
    perform t m Crash
  end

(* A member answers a read barrier or a recovery. *)
let answer t m r =
  let is_allowed = if is_byzantine t then signerMayAnswer m t.signers.(m) r else mayAnswer t.authors.(m) r in
  if not is_allowed then refuse "member %d may not answer \"round %d\"" m r
