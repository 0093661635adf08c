(* Replays the committer and the reads of one process. *)
open Model
open Trace

type read = {
  heads : int array; (* The highest round of each author when the read began. *)
  commits : int; (* The length of the longest log at that moment. *)
  answers : int list array; (* The rounds that each member has named since. *)
}

type t = {
  committee : committee;
  points : (int, state) Hashtbl.t; (* The state after each number of commits. All replicas share this table. *)
  ordered : unit By_name.t; (* The blocks in the log of any replica. All replicas share this table too. *)
  dag : block By_name.t;
  reads : (int, read) Hashtbl.t;
  mutable reached : (int * int) list; (* The slots that the committer has reached since its start, newest first. *)
  mutable highest : int;
  mutable unordered : block list; (* It keeps the property `ListsUnordered` of Ordering.v. *)
  mutable state : state;
  mutable length : int; (* The number of commits in the log of `state`. *)
}

let create c points ordered =
  { committee = c; points; ordered; dag = By_name.create 64; reads = Hashtbl.create 8;
    reached = []; highest = 0; unordered = []; state = initial c; length = 0 }

let view t = { get = By_name.find_opt t.dag; top = t.highest }
let is_above_horizon t round = round > horizon t.committee t.state

let accept t b =
  if not (hasParents t.committee (view t) (horizon t.committee t.state) b) then
    refuse "the engine accepts %s before one of its parents" (print_block b);
  By_name.replace t.dag (nameOf b) b;
  t.highest <- Int.max t.highest b.round;
  (* Most blocks are in no log yet, which spares a search of the whole log. *)
  let log = if By_name.mem t.ordered (nameOf b) then t.state.log else [] in
  if is_above_horizon t b.round && isUnordered log b then t.unordered <- b :: t.unordered

(* Rule 3: the new block b votes only for accepted blocks, and for those of its own member. Agreement does not need
   that, so Members.v allows any vote, but `cast_votes` of Disks.v relies on it. *)
let check_votes t b =
  let check round a =
    if memberOf t.committee a <> memberOf t.committee b.author && not (By_name.mem t.dag (round, a)) then
      refuse "%s votes for %s, which its member has not accepted" (print_block b) (print_name (round, a)) in
  List.iter (check (b.round - 1)) b.strongParents;
  List.iter (check b.round) b.sameRoundVotes;
  List.iter (fun (round, a) -> if round + t.committee.window >= b.round then check round a) b.weakParents

let expire t = t.unordered <- List.filter (fun b -> is_above_horizon t b.round) t.unordered

let restore t commits =
  match Hashtbl.find_opt t.points commits with
  | None -> refuse "the engine continues after commit %d, which no replica has made" commits
  | Some state ->
    note "restores";
    By_name.reset t.dag;
    t.reached <- [];
    t.highest <- 0;
    t.unordered <- [];
    t.state <- state;
    t.length <- commits

(* The engine makes no commit after a restore, because it waits for the covering. *)
let await_covering t =
  let is_missing x = is_above_horizon t (fst x) && not (By_name.mem t.dag x) in
  if not (List.exists is_missing (pointOf t.committee t.state.log).covering) then
    refuse "a restore waits although it has all anchors above its horizon"

(* Counts the rule that passes the next slot. *)
let note_slot t =
  let c = t.committee and s = t.state and v = view t in
  match s.todo with
  | [] -> ()
  | a :: _ ->
    let how =
      if test (v.get (s.current, a)) (cannotOrderAnything c t.unordered) then "passed without a decision"
      else
        let rule = if decideDirectly c v s.current a = Undecided then " indirectly" else " directly" in
        match decide c v (ownersAt c s) s.current a with
        | Commit -> "committed" ^ rule
        | Skip -> "skipped" ^ rule
        | Undecided -> "passed after a search" in
    note ((if a < c.members then "slots " else "slots of riders ") ^ how)

(* The model has made a commit, which must be the first one of the engine. Returns the other ones. *)
let match_commit t next commits =
  let commit = List.hd next.log in
  match commits with
  | [] -> refuse "the model commits %s, and the engine nothing" (print_commit commit)
  | text :: rest ->
    if text <> print_commit commit then refuse "the model commits %s, and the engine %s" (print_commit commit) text;
    note "commits";
    if next.current > t.state.current then note "changes of the owners";
    t.length <- t.length + 1;
    Hashtbl.replace t.points t.length next;
    List.iter (fun b -> By_name.replace t.ordered (nameOf b) ()) commit.blocks;
    t.unordered <- List.filter (isUnordered [ commit ]) t.unordered;
    rest

(* The engine has made these commits, and has stopped in this round. The model must do the same. If the engine `lacks_bytes` of its next
   commit, the model's next step must make a commit in that round, and a later call takes that step. *)
let rec advance t ~lacks_bytes round commits =
  (match t.state.todo with
   | a :: _ when List.nth_opt t.reached 0 <> Some (t.state.current, a) -> t.reached <- (t.state.current, a) :: t.reached
   | _ -> ());
  match step t.committee (view t) t.unordered t.state with
  | None ->
    if commits <> [] || t.state.current <> round then
      refuse "the engine passes a slot of round %d at which the model waits" t.state.current;
    if lacks_bytes then refuse "the engine reads blocks for a commit in round %d, where the model waits" round
  | Some next when lacks_bytes && commits = [] && t.state.current = round && next.log != t.state.log ->
    note "waits for released blocks"
  | Some next ->
    if next.current > round then refuse "the engine waits in round %d, which the model passes" round;
    note_slot t;
    let rest = if next.log == t.state.log then commits else match_commit t next commits in
    t.state <- next;
    advance t ~lacks_bytes round rest

let begin_read t id heads =
  let answers = Array.make t.committee.members [] in
  Hashtbl.replace t.reads id { heads = Array.copy heads; commits = Hashtbl.length t.points - 1; answers }

let hear t m r =
  Hashtbl.iter (fun _ { answers; _ } -> if not (has answers.(m) r) then answers.(m) <- r :: answers.(m)) t.reads

(* The engine answers a read from a state with `applied` commits. That state can be behind the committer, so this also
   checks the conclusion of the theorem. *)
let end_read t id bad ~applied =
  let { heads; commits; answers } = Hashtbl.find t.reads id in
  Hashtbl.remove t.reads id;
  if passesBarrier t.committee (Array.get heads) bad (Array.get answers) (view t) t.state then ()
  else if List.exists (isNewSlot t.committee (Array.get heads) (view t)) t.reached then note "reads after a new slot"
  else refuse "the engine answers a read before the fresh answers of a read quorum are satisfied";
  if applied < commits then refuse "a read sees %d of %d earlier commits" applied commits
