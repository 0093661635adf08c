# Shows that the vectors notice each misreading of the specification: python3 mutations.py FILE [FUNCTION OR CLASS]
#
# A mutant is reader.py with one change: a rule, a condition, a term or a statement is omitted, or a number or a bound is moved by
# one. A vector notices a mutant if the mutant gives another value or verdict, or fails. The name of the broken rule does not count,
# because another program has no such names. Each mutant that no vector notices needs a reason in `survivors.py`.
import ast
import signal
import sys
import time
from types import ModuleType

import reader as original
from check import Checker, load
from survivors import REASONS

ORDERINGS = (ast.Lt, ast.LtE, ast.Gt, ast.GtE)


def is_number(node):
    if isinstance(node, ast.BinOp):
        return is_number(node.left) and is_number(node.right)
    return isinstance(node, ast.Constant) and type(node.value) is int


def moved(node):
    if isinstance(node, ast.Constant):
        return [ast.Constant(node.value + 1), ast.Constant(node.value - 1)]
    return [ast.BinOp(node, op, ast.Constant(1)) for op in (ast.Add(), ast.Sub())]


def changed(node, **fields):
    return type(node)(**dict(ast.iter_fields(node)) | fields)


def replaced(items, at, *new):
    return [*items[:at], *new, *items[at + 1:]]


def has_number(node):
    """Whether the mutation of a number already moves this bound by one."""
    return is_number(node) or (isinstance(node, ast.BinOp) and isinstance(node.op, (ast.Add, ast.Sub)) and is_number(node.right))


def variants(node):
    """Returns the mutations of one node."""
    match node:
        case _ if is_number(node):
            return moved(node)
        case ast.Compare(left, ops, comparators) if isinstance(ops[0], ORDERINGS):
            sides = [left, *comparators]
            bounds = [at if at < len(ops) - 1 else at + 1 for at in range(len(ops)) if not any(map(has_number, sides[at:at + 2]))]
            shifted = [replaced(sides, at, new) for at in bounds for new in moved(sides[at])]
            return [ast.Compare(first, ops, rest) for first, *rest in shifted]
        case ast.BoolOp(op, values):
            rests = [replaced(values, at) for at in range(len(values))]
            return [ast.BoolOp(op, rest) if len(rest) > 1 else rest[0] for rest in rests]
        case ast.BinOp(left, ast.Add() | ast.BitOr(), right) if not is_number(right):
            return [left, right]
        case ast.BinOp(left, ast.Sub() | ast.Mod(), right) if not is_number(right):
            return [left]
        case ast.BinOp(left, ast.Mult(), right) if not is_number(left) and not is_number(right):
            return [left, right]
        case ast.UnaryOp(ast.USub(), operand):
            return [operand]
        case ast.IfExp(_, body, orelse):
            return [body, orelse]
        case ast.If():
            return [changed(node, test=ast.Constant(value)) for value in (False, True)]
        case ast.comprehension(ifs=[_]):
            return [changed(node, ifs=[])]
        case ast.Call(ast.Name("min" | "max"), [_, _, *_] as args):
            return [changed(node, args=replaced(args, at)) if len(args) > 2 else args[1 - at] for at in range(len(args))]
        case ast.Call(ast.Name("range"), args):
            return [changed(node, args=replaced(args, at, new)) for at, arg in enumerate(args) if not has_number(arg) for new in moved(arg)]
        case ast.Call(ast.Name("set" | "sorted"), [items]):
            return [changed(node, func=ast.Name("list", ast.Load()), keywords=[])]
        case ast.Lambda(body=ast.Tuple(keys) as key):  # The direction of each key of an order.
            return [changed(node, body=changed(key, elts=replaced(keys, at, ast.UnaryOp(ast.USub(), each)))) for at, each in enumerate(keys)]
        case ast.Expr(ast.Call()) | ast.AugAssign():
            return [ast.Pass()]
    return []


def text_of(node):
    """Returns the source of a node, without the body of a compound statement."""
    return ast.unparse(node).strip().splitlines()[0]


def mutate(node, scope, context):
    """Changes the tree below `node` in place, once for each mutation, and yields the name of that mutation."""
    for field, value in ast.iter_fields(node):
        children = value if isinstance(value, list) else [value]
        for at, child in enumerate(children):
            if not isinstance(child, ast.AST):
                continue
            for variant in variants(child):
                # A number alone would not show which one is meant.
                shown = context if is_number(child) or isinstance(child, ast.UnaryOp) else None
                before = text_of(shown or child)
                setattr(node, field, replaced(children, at, variant) if isinstance(value, list) else variant)
                yield f"{scope}: {before} → {text_of(shown or variant)}"
                setattr(node, field, value)
            if not is_number(child):
                inner = f"{scope}.{child.name}" if isinstance(child, ast.FunctionDef) else scope
                is_context = isinstance(child, (ast.stmt, ast.Compare, ast.Call, ast.Subscript, ast.BinOp))
                yield from mutate(child, inner, child if is_context else context)


def compiled(statement):
    return compile(ast.fix_missing_locations(ast.Module([statement], [])), "mutant", "exec")


def mutants(prefix):
    """Yields the name of each mutant, and the code of its top-level statements. Only the changed one is compiled again."""
    with open(original.__file__, encoding="utf-8") as file:
        statements = ast.parse(file.read()).body
    codes = list(map(compiled, statements))
    for at, statement in enumerate(statements):
        for name in mutate(statement, getattr(statement, "name", "module"), statement):
            if name.startswith(prefix):
                yield name, replaced(codes, at, compiled(statement))


def first_to_notice(codes, vectors, order, seconds):
    """Returns the first vector of `order` that notices a mutant, or None. A mutant may use this many seconds of CPU time."""
    module, vector = ModuleType("mutant"), order[0]
    try:
        signal.setitimer(signal.ITIMER_VIRTUAL, seconds)
        try:
            for code in codes:
                exec(code, vars(module))
            checker = Checker(module, vectors)
            for vector in order:
                checker.check_graph(vector) if "commits" in vector else checker.check_case(vector)
        finally:
            signal.setitimer(signal.ITIMER_VIRTUAL, 0)
    except Exception:
        return vector


def endless(*_):
    """Ends a mutant that loops. The timer counts CPU time, so a busy machine does not end a survivor."""
    raise TimeoutError


def find_survivors(vectors, prefix):
    """Returns the number of mutants, and the names of the survivors."""
    signal.signal(signal.SIGVTALRM, endless)
    order = sorted(vectors["cases"] + vectors["graphs"], key=lambda vector: len(str(vector)))
    with open(original.__file__, encoding="utf-8") as file:
        unchanged = [compile(file.read(), "reader", "exec")]
    started = time.process_time()
    if failed := first_to_notice(unchanged, vectors, order, 0):
        sys.exit(f"the unchanged reader fails: {failed['name']}")
    seconds, count, survivors = 25 * (time.process_time() - started), 0, []
    for count, (name, codes) in enumerate(mutants(prefix), 1):
        if vector := first_to_notice(codes, vectors, order, seconds):
            # The next mutant changes the same part of the reader.
            order.sort(key=lambda each: (each is not vector, each.get("type") != vector.get("type")))
        else:
            survivors.append(name)
    return count, survivors


if __name__ == "__main__":
    prefix = "".join(sys.argv[2:])
    count, names = find_survivors(load(sys.argv[1]), prefix)
    explained = [name for group in REASONS.values() for name in group if name.startswith(prefix)]
    problems = [f"no vector notices {name}" for name in names if names.count(name) > explained.count(name)]
    problems += [f"needless reason for {name}" for name in explained if explained.count(name) > names.count(name)]
    print("\n".join(problems) or f"ok: {count} mutants, {len(names)} survivors with a reason")
    sys.exit(bool(problems))
