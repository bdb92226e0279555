//go:build long

package compat

func init() { long = true }
