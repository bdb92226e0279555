//go:build !linux

package main

import (
	"context"
	"errors"
	"net"
	"syscall"
)

var errNoNamespaces = errors.New("only Linux has network namespaces")

type namespace struct{}

func isolated() (*syscall.SysProcAttr, error) { return nil, errNoNamespaces }
func mountSystem(string) error                { return errNoNamespaces }
func replaceFile(string, string) error        { return errNoNamespaces }
func newNamespace() (*namespace, error)       { return nil, errNoNamespaces }
func (*namespace) path() string               { return "" }
func (*namespace) do(func() error) error      { return errNoNamespaces }
func (*namespace) setHostname(string) error   { return errNoNamespaces }

func (*namespace) dial(context.Context, string, string) (net.Conn, error) {
	return nil, errNoNamespaces
}
