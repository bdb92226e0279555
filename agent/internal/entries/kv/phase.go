package kv

// Phase is how far an agent is in finding out whether its store is that of its cluster.
type Phase uint8

// The values are sent to other agents.
const (
	Starting   Phase = iota // it has not asked other agents yet
	Settled                 // it has; only an operator ends this
	InConflict              // its cluster has another store
)
