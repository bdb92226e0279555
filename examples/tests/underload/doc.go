// Package underload tests gossip's programs under a steady rate of requests, or against a time limit.
// Its tests use all processors, so no other package runs beside it.
package underload
