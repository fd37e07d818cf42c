package kv739_test

import (
	"context"
	"net"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	kv739 "kv739.example/kv739.git/client/go"
	pb "kv739.example/kv739.git/client/go/kv739v1"
)

// script is a set of gRPC servers that respond as a test wants.
type script struct {
	addresses []string
	// handle may respond to a call. If it does not, the call succeeds.
	handle   func(*call) error
	sessions atomic.Uint64

	mu    sync.Mutex
	calls []*call
}

// call is one request to a server of a script.
type call struct {
	grpc.ServerStream
	server    int
	method    string
	number    int // how many calls of this method came before
	cluster   string
	request   proto.Message
	responded bool
}

func newScript(t *testing.T, servers int, handle func(*call) error) *script {
	s := &script{handle: handle}
	for i := range servers {
		listener := must(net.Listen("tcp", "127.0.0.1:0"))
		server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			return s.serve(i, stream)
		}))
		go server.Serve(listener)
		t.Cleanup(server.Stop)
		s.addresses = append(s.addresses, listener.Addr().String())
	}
	return s
}

func (s *script) target() string { return strings.Join(s.addresses, ",") + "?tls=off" }

func (s *script) open(t *testing.T) *kv739.Client { return open(t, s.target()) }

func (s *script) serve(server int, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	c := &call{ServerStream: stream, server: server, method: path.Base(method)}
	c.cluster = strings.Join(metadata.ValueFromIncomingContext(stream.Context(), "kv739-cluster"), ",")
	c.request = map[string]proto.Message{
		"GetMap": &pb.GetMapRequest{}, "OpenSession": &pb.OpenSessionRequest{}, "Execute": &pb.ExecuteRequest{},
		"Txn": &pb.TxnRequest{}, "Watch": &pb.WatchRequest{},
	}[c.method]
	if err := stream.RecvMsg(c.request); err != nil {
		return err
	}
	s.mu.Lock()
	for _, earlier := range s.calls {
		if earlier.method == c.method {
			c.number++
		}
	}
	s.calls = append(s.calls, c)
	s.mu.Unlock()
	if err := s.handle(c); err != nil || c.responded {
		return err
	}
	switch c.method {
	case "GetMap":
		return c.respond(mapOf(1, 1, 0))
	case "OpenSession":
		return c.respond(&pb.OpenSessionResponse{Session: s.sessions.Add(1)})
	case "Txn":
		return c.respond(&pb.TxnResponse{Succeeded: true})
	default:
		return c.respond(&pb.ExecuteResponse{Found: true, Value: []byte("1"), Version: 1})
	}
}

func (s *script) callsOf(method string) []*call {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.calls), func(c *call) bool { return c.method != method })
}

// mapOf returns a map in which one group owns all slots.
func mapOf(id, generation, group uint64) *pb.GetMapResponse {
	return &pb.GetMapResponse{
		ClusterId: id, Generation: generation, Epoch: 1 + group, Slots: []*pb.SlotRange{{Last: 4095, Group: group}},
	}
}

func (c *call) respond(response proto.Message) error {
	c.responded = true
	return c.SendMsg(response)
}

// fail ends the call with a status, and with a trailer unless reported is nil.
func (c *call) fail(code codes.Code, reported *pb.Error) error {
	if reported != nil {
		c.SetTrailer(metadata.Pairs("kv739-error-bin", string(must(proto.Marshal(reported)))))
	}
	return status.Error(code, "scripted")
}

// hang does not respond until the client gives up.
func (c *call) hang() error {
	<-c.Context().Done()
	return context.Cause(c.Context())
}

func (c *call) id() *pb.WriteId {
	return c.request.(interface{ GetId() *pb.WriteId }).GetId()
}
