"""A LangGraph program. `start` runs until it needs an approval; `resume` continues from the checkpoint."""
import operator
import sys
from typing import Annotated, TypedDict

from langgraph.checkpoint.redis import RedisSaver
from langgraph.graph import END, START, StateGraph
from langgraph.store.redis import RedisStore
from langgraph.types import Command, interrupt

url, action = sys.argv[1:]


class Order(TypedDict):
    steps: Annotated[list, operator.add]


graph = StateGraph(Order)
graph.add_node("draft", lambda order: {"steps": ["draft"]})
graph.add_node("approve", lambda order: {"steps": [interrupt("approve?")]})
graph.add_node("ship", lambda order: {"steps": ["ship"]})
for edge in [(START, "draft"), ("draft", "approve"), ("approve", "ship"), ("ship", END)]:
    graph.add_edge(*edge)

with RedisSaver.from_conn_string(url) as saver, RedisStore.from_conn_string(url) as store:
    saver.setup()
    store.setup()
    app = graph.compile(checkpointer=saver)
    thread = {"configurable": {"thread_id": "order-17"}}
    if action == "start":
        store.put(("users", "ada"), "address", {"city": "Delft"})
        print(app.invoke({"steps": []}, thread)["steps"])
    else:
        print(app.invoke(Command(resume="approved"), thread)["steps"])
        print("checkpoints:", len(list(app.get_state_history(thread))))
        print([item.value for item in store.search(("users",))])
        saver.delete_thread("order-17")
        print("after deletion:", len(list(app.get_state_history(thread))))
