package kv739_test

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/codes"
)

// srvPort is the port of the one SRV record that every name has.
var srvPort atomic.Uint32

// No test asks a real DNS server. Every name has the address 127.0.0.1.
func init() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go respondToDNS(server)
		return client, nil
	}}
}

func respondToDNS(conn net.Conn) {
	defer conn.Close()
	var length uint16
	if binary.Read(conn, binary.BigEndian, &length) != nil {
		return
	}
	query := must(io.ReadAll(io.LimitReader(conn, int64(length))))
	question := query[12 : 12+slices.Index(query[12:], 0)+5]
	const typeA, typeSRV = 1, 33
	recordType := question[len(question)-3]
	port := binary.BigEndian.AppendUint16(nil, uint16(srvPort.Load()))
	data, found := map[byte][]byte{
		typeA:   {127, 0, 0, 1},
		typeSRV: slices.Concat([]byte{0, 0, 0, 0}, port, []byte("\x02db\x04test\x00")),
	}[recordType]
	response := slices.Concat(query[:2], []byte{0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, question)
	if found {
		response[7] = 1 // the number of answers
		response = slices.Concat(response, []byte{0xc0, 12, 0, recordType, 0, 1, 0, 0, 0, 0, 0, byte(len(data))}, data)
	}
	conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(response))), response...))
}

func TestNameIsResolvedAgainAfterAFailure(t *testing.T) {
	s := newScript(t, 2, func(c *call) error {
		if c.method == "Execute" && c.server == 0 {
			return c.fail(codes.Unavailable, nil)
		}
		return nil
	})
	srvPort.Store(uint32(netip.MustParseAddrPort(s.addresses[0]).Port()))
	client := open(t, "dns+srv://_kv739._tcp.cluster.test.?tls=off")
	srvPort.Store(uint32(netip.MustParseAddrPort(s.addresses[1]).Port()))
	wantError(t, errOf(client.Get(patient(t), "k")), nil)
}
