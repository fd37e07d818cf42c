// What comes before anybody has shown who he is: the first bytes of a
// connection, a handshake of TLS, and the names in a certificate.
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/net/frame.h"
#include "kv/net/principal.h"
#include "kv/net/stream.h"
#include "kv/net/tls.h"
#include "server/peer/peer_frame.h"
#include "tests/fuzz/fuzz.h"
#include "tests/support/security/certificates.h"

namespace kv739::fuzz {
namespace {

using Kind = server::Opening::Kind;

// More bytes decide, and never decide otherwise.
void FirstBytes(Input* in) {
  constexpr std::array<absl::string_view, 5> kBegins = {
      kTlsMagic, kClientMagic, server::kPeerMagic, "\x16\x03\x01", ""};
  const absl::string_view begin = kBegins[in->Below(kBegins.size())];
  std::string bytes(begin.substr(0, in->Below(begin.size() + 1)));
  absl::StrAppend(&bytes, in->rest());
  auto decided = Kind::kUndecided;
  for (size_t n = 0; n <= std::min<size_t>(bytes.size(), 100); ++n) {
    const auto opening =
        server::ReadOpening(absl::string_view(bytes).substr(0, n));
    const Kind kind = opening.ok() ? opening->kind : Kind::kPeer;
    KV739_FUZZ_CHECK(decided == Kind::kUndecided || kind == decided,
                     "decides otherwise");
    KV739_FUZZ_CHECK(kind != Kind::kUndecided || n < server::kOpeningBytes,
                     "never decides");
    decided = kind;
  }
}

std::shared_ptr<TlsContext> MakeServer() {
  const test::TestCa ca;
  return TlsContext::Make(ca.Make("server")).value();
}

// Nobody gets through with what another one has said.
void Handshake(Input* in) {
  static const auto* const tls =
      new std::shared_ptr<TlsContext>(MakeServer());  // made once
  std::array<int, 2> ends;
  KV739_FUZZ_CHECK(
      socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) == 0,
      "no sockets");
  const Socket client(ends[0]);
  Stream server{Socket(ends[1])};
  server.BeginTls(**tls, /*as_server=*/true);
  const size_t piece = 1 + 4 * size_t{in->Byte()};
  while (!in->done()) {
    const absl::string_view next = in->Take(piece);
    (void)send(client.fd(), next.data(), next.size(), MSG_NOSIGNAL);
    const Stream::Handshake step = server.Shake();
    KV739_FUZZ_CHECK(step != Stream::Handshake::kDone, "a replay was taken");
    if (step == Stream::Handshake::kFailed) {
      KV739_FUZZ_CHECK(!server.status().ok(), "it does not say why");
      return;
    }
    KV739_FUZZ_CHECK(!server.HasMore(), "who asks again would do so for ever");
  }
}

void CheckGrant(const Grant& grant) {
  const auto again = ParseGrantUri(GrantUri(grant));
  KV739_FUZZ_CHECK(again.ok() && *again == grant, "another role when read");
}

void Uri(Input* in) {
  const auto grant = ParseGrantUri(absl::StrCat("kv739:", in->rest()));
  if (grant.ok()) CheckGrant(*grant);
}

void Certificate(Input* in) {
  std::string text = absl::Base64Escape(in->rest());
  for (size_t at = 64; at < text.size(); at += 65) text.insert(at, 1, '\n');
  const auto principal = ReadPrincipal(absl::StrCat(
      "-----BEGIN CERTIFICATE-----\n", text, "\n-----END CERTIFICATE-----\n"));
  if (!principal.ok()) return;
  for (const Grant& grant : principal->grants) CheckGrant(grant);
}

}  // namespace

KV739_FUZZ_TARGET(openings, 4000) {
  Input in(bytes);
  switch (in.Below(4)) {
    case 0:
      return FirstBytes(&in);
    case 1:
      return Handshake(&in);
    case 2:
      return Uri(&in);
    default:
      return Certificate(&in);
  }
}

}  // namespace kv739::fuzz
