// Reads the operations of each key as JSON, and prints Porcupine's result for each key: Ok, Illegal or Unknown.
package main

import (
	"encoding/json"
	"log"
	"os"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// An operation with an unknown outcome ends after all others, so it can also take effect after the last read.
type operation struct {
	F, Expected, Value string
	IsUnknown          bool
	Start, End         int64
}

// A list only grows, so each of its states fits its longest read. Without that rule, the checker would try all orders of
// concurrent appends.
func modelOf(operations []operation) porcupine.Model {
	longest := ""
	for _, op := range operations {
		if op.F == "read" && len(op.Value) > len(longest) {
			longest = op.Value
		}
	}
	return porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, _ any) (bool, any) {
			before, op := state.(string), input.(operation)
			switch op.F {
			case "read":
				return op.Value == before, before
			case "write":
				return true, op.Value
			case "append":
				after := before + op.Value
				return strings.HasPrefix(longest, after) || strings.HasPrefix(after, longest), after
			case "cas":
				if op.Expected == before {
					return true, op.Value
				}
				return op.IsUnknown, before
			case "mismatch":
				return op.Expected != before, before
			}
			panic("unknown operation " + op.F)
		},
	}
}

func main() {
	var keys map[string][]operation
	if err := json.NewDecoder(os.Stdin).Decode(&keys); err != nil {
		log.Fatal(err)
	}
	results := map[string]porcupine.CheckResult{}
	for key, operations := range keys {
		var history []porcupine.Operation
		for _, op := range operations {
			history = append(history, porcupine.Operation{Input: op, Call: op.Start, Return: op.End})
		}
		results[key] = porcupine.CheckOperationsTimeout(modelOf(operations), history, time.Minute)
	}
	if err := json.NewEncoder(os.Stdout).Encode(results); err != nil {
		log.Fatal(err)
	}
}
