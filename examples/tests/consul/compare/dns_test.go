package compare

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

var types = map[string]dnsmessage.Type{"A": dnsmessage.TypeA, "AAAA": dnsmessage.TypeAAAA, "SRV": dnsmessage.TypeSRV}

// ask sends a question over TCP, which has all records. The reply has them as sorted lines. Its status
// is 200, 404 for NXDOMAIN, or 500.
func (a *agent) ask(ctx context.Context, name, kind string) reply {
	m, err := exchange(ctx, a.dns, dnsmessage.Question{Name: dnsmessage.MustNewName(name), Type: types[kind], Class: dnsmessage.ClassINET})
	switch {
	case err != nil:
		return reply{body: err.Error()}
	case m.RCode == dnsmessage.RCodeNameError:
		return reply{status: http.StatusNotFound}
	case m.RCode != dnsmessage.RCodeSuccess:
		return reply{status: http.StatusInternalServerError, body: m.RCode.String()}
	}
	var lines []string
	for _, record := range m.Answers {
		line := describe(record)
		if srv, ok := record.Body.(*dnsmessage.SRVResource); ok {
			at := slices.IndexFunc(m.Additionals, func(r dnsmessage.Resource) bool {
				return strings.EqualFold(r.Header.Name.String(), srv.Target.String()) && r.Header.Type != dnsmessage.TypeTXT
			})
			if at >= 0 {
				line += " = " + describe(m.Additionals[at])
			}
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return reply{status: http.StatusOK, body: strings.Join(lines, "\n")}
}

func describe(r dnsmessage.Resource) string {
	switch body := r.Body.(type) {
	case *dnsmessage.AResource:
		return "A " + netip.AddrFrom4(body.A).String()
	case *dnsmessage.AAAAResource:
		return "AAAA " + netip.AddrFrom16(body.AAAA).String()
	case *dnsmessage.SRVResource:
		return fmt.Sprint("SRV ", body.Priority, " ", body.Weight, " ", body.Port, " ", strings.ToLower(body.Target.String()))
	}
	return r.Body.GoString()
}

func exchange(ctx context.Context, server string, q dnsmessage.Question) (m dnsmessage.Message, err error) {
	packet, err := (&dnsmessage.Message{Questions: []dnsmessage.Question{q}}).Pack()
	if err != nil {
		return m, err
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", server)
	if err != nil {
		return m, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(patience)) // fails only if the connection is closed
	if _, err := conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(packet))), packet...)); err != nil {
		return m, err
	}
	var size uint16
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return m, err
	}
	packet = make([]byte, size)
	if _, err := io.ReadFull(conn, packet); err != nil {
		return m, err
	}
	err = m.Unpack(packet)
	return m, err
}
