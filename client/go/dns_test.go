package kv739_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"google.golang.org/grpc/codes"
)

// srvPort is the port of the one SRV record that every name has.
var srvPort atomic.Uint32

// No test asks a real DNS server. Every name has the address 127.0.0.1, and
// two.test has 127.0.0.2 before it.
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
	if recordType == typeA && bytes.HasPrefix(question, []byte("\x03two")) {
		response[7]++ // the number of answers
		response = append(response, 0xc0, 12, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 2)
	}
	if found {
		response[7]++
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

func TestDeadAddressDoesNotUseUpTheTime(t *testing.T) {
	s := newScript(t, 1, func(*call) error { return nil })
	port := int(netip.MustParseAddrPort(s.addresses[0]).Port())
	// A listener whose queue is full ignores further attempts.
	dead := must(syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0))
	defer syscall.Close(dead)
	wantError(t, syscall.Bind(dead, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 2}}), nil)
	wantError(t, syscall.Listen(dead, 0), nil)
	defer must(net.Dial("tcp", fmt.Sprint("127.0.0.2:", port))).Close()
	client := open(t, fmt.Sprint("two.test.:", port, "?tls=off"))
	wantError(t, errOf(client.Get(patient(t), "k")), nil)
}
