package kv739

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// securityOptions returns the options for TLS and for the token.
func securityOptions(c *config) ([]grpc.DialOption, error) {
	if c.ca == "" {
		return []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}, nil
	}
	files, err := loadTLSFiles(c)
	if err != nil {
		return nil, failure(ErrInvalid, "%v", err)
	}
	transport := &transportSecurity{TransportCredentials: credentials.NewTLS(nil), config: c}
	transport.files.Store(files)
	options := []grpc.DialOption{grpc.WithTransportCredentials(transport)}
	if c.token != "" {
		options = append(options, grpc.WithPerRPCCredentials(bearerToken(c.token)))
	}
	return options, nil
}

// transportSecurity reads the TLS files again for each connection. If they have
// become invalid, it uses their previous contents.
type transportSecurity struct {
	credentials.TransportCredentials
	config *config
	files  atomic.Pointer[tlsFiles]
}

func (s *transportSecurity) Clone() credentials.TransportCredentials { return s }

func (s *transportSecurity) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if files, err := loadTLSFiles(s.config); err == nil {
		s.files.Store(files)
	}
	files := s.files.Load()
	var speaksTLS atomic.Bool
	conn, info, err := credentials.NewTLS(&tls.Config{
		InsecureSkipVerify: true, // VerifyConnection replaces the standard check
		VerifyConnection: func(state tls.ConnectionState) error {
			speaksTLS.Store(true)
			if err := files.verifyServer(state.PeerCertificates); err != nil {
				return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
			}
			return nil
		},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &files.identity, nil
		},
	}).ClientHandshake(ctx, authority, raw)
	if err == nil || speaksTLS.Load() || s.config.tls != "prefer" {
		return conn, info, err
	}
	raw.Close()
	if raw, err = new(net.Dialer).DialContext(ctx, "tcp", raw.RemoteAddr().String()); err != nil {
		return nil, nil, err
	}
	return insecure.NewCredentials().ClientHandshake(ctx, authority, raw)
}

// bearerToken is never sent in plaintext.
type bearerToken string

func (bearerToken) RequireTransportSecurity() bool { return false }

func (t bearerToken) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	request, _ := credentials.RequestInfoFromContext(ctx)
	if _, encrypted := request.AuthInfo.(credentials.TLSInfo); !encrypted {
		return nil, nil
	}
	return map[string]string{"authorization": "Bearer " + string(t)}, nil
}
