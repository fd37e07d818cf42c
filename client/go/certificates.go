package kv739

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"os"
	"runtime"
	"slices"
	"strconv"
	"time"
)

// tlsFiles is what the files of a config contained at one time.
type tlsFiles struct {
	roots    *x509.CertPool
	revoked  []*x509.RevocationList
	identity tls.Certificate // empty if the client has none
}

func loadTLSFiles(c *config) (*tlsFiles, error) {
	files := &tlsFiles{roots: x509.NewCertPool()}
	authorities, text, err := readPEM(c.ca, "CERTIFICATE", x509.ParseCertificate)
	if err != nil {
		return nil, err
	}
	// A program with a token gets only the token's role.
	issues := hasKey(text) && c.cert == "" && c.token == ""
	for _, authority := range authorities {
		files.roots.AddCert(authority)
	}
	if c.revoked != "" {
		if files.revoked, _, err = readPEM(c.revoked, "X509 CRL", x509.ParseRevocationList); err != nil {
			return nil, err
		}
	}
	switch {
	case (c.cert == "") != (c.key == ""):
		return nil, errors.New("a client certificate needs both cert and key")
	case c.cert != "":
		if _, err = readSecret(c.key); err == nil {
			files.identity, err = tls.LoadX509KeyPair(c.cert, c.key)
		}
	case issues:
		files.identity, err = issueIdentity(authorities, text)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cmp.Or(c.cert, c.ca), err)
	}
	return files, nil
}

func hasKey(text []byte) bool { return bytes.Contains(text, []byte("PRIVATE KEY-----")) }

// readSecret rejects a private key that every user can read.
func readSecret(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if info, _ := os.Stat(path); info != nil && info.Mode()&0o007 != 0 && hasKey(text) && runtime.GOOS != "windows" {
		return nil, fmt.Errorf("%s: the key is readable by every user on this host; run `chmod o= %[1]s`", path)
	}
	return text, err
}

// readPEM parses the blocks of one type, of which there must be at least one.
func readPEM[T any](path, blockType string, parse func([]byte) (T, error)) (items []T, text []byte, err error) {
	if text, err = readSecret(path); err != nil {
		return nil, nil, err
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == blockType {
			item, err := parse(block.Bytes)
			if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", path, err)
			}
			items = append(items, item)
		}
	}
	if len(items) == 0 {
		return nil, nil, fmt.Errorf("%s: no complete %s in PEM format", path, blockType)
	}
	return items, text, nil
}

// issueIdentity signs an admin certificate with the CA key of a cluster.pem.
func issueIdentity(authorities []*x509.Certificate, clusterPEM []byte) (identity tls.Certificate, err error) {
	var signer tls.Certificate
	for _, authority := range authorities {
		certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: authority.Raw})
		if signer, err = tls.X509KeyPair(certificate, clusterPEM); err == nil {
			break
		}
	}
	if err != nil {
		return identity, err
	}
	issuer, _ := x509.ParseCertificate(signer.Certificate[0]) // it was parsed before
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return identity, err
	}
	host, _ := os.Hostname()
	name := cmp.Or(os.Getenv("LOGNAME"), strconv.Itoa(os.Geteuid())) + "@" + host
	own, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		Subject:     pkix.Name{CommonName: fmt.Sprintf("%.64s", name)},
		URIs:        []*url.URL{{Scheme: "kv739", Opaque: "admin"}},
		NotBefore:   time.Now().AddDate(-1, 0, 0), // hosts may have different dates
		NotAfter:    time.Now().AddDate(1, 0, 0),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, issuer, key.Public(), signer.PrivateKey)
	identity = tls.Certificate{Certificate: [][]byte{own}, PrivateKey: key}
	// During a rotation, servers with the old file need the cross-signed new CA.
	for _, authority := range authorities {
		if authority.CheckSignatureFrom(authority) != nil {
			identity.Certificate = append(identity.Certificate, authority.Raw)
		}
	}
	return identity, err
}

// verifyServer checks for the role node instead of a host name, as lib739kv does.
func (f *tlsFiles) verifyServer(presented []*x509.Certificate) error {
	server := presented[0]
	options := x509.VerifyOptions{Roots: f.roots, Intermediates: x509.NewCertPool()}
	for _, certificate := range presented[1:] {
		options.Intermediates.AddCert(certificate)
	}
	chains, err := server.Verify(options)
	switch {
	case err != nil:
		return err
	case !slices.ContainsFunc(server.URIs, func(uri *url.URL) bool { return uri.String() == "kv739:node" }):
		return fmt.Errorf("%q is not a server: its certificate lacks the role node", server.Subject.CommonName)
	case slices.ContainsFunc(slices.Concat(chains...), f.isRevoked):
		return fmt.Errorf("the certificate of %q was revoked", server.Subject.CommonName)
	}
	return nil
}

func (f *tlsFiles) isRevoked(certificate *x509.Certificate) bool {
	for _, list := range f.revoked {
		for _, entry := range list.RevokedCertificateEntries {
			if entry.SerialNumber.Cmp(certificate.SerialNumber) == 0 && bytes.Equal(list.RawIssuer, certificate.RawIssuer) {
				return true
			}
		}
	}
	return false
}
