// What a running process does with TLS files that are replaced.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/ssl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/net/tls.h"
#include "tests/support/security/certificates.h"
#include "tests/support/security/pki.h"

namespace kv739 {
namespace {

using test::Issue;
using test::IssueCrl;
using test::Issued;
using test::IssueRoot;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class TlsReloadTest : public ::testing::Test {
 protected:
  void SetUp() override {
    Restore();
    Start();
  }
  void Restore() {
    test::WriteFile(files_.ca, root_.certificate);
    test::WriteFile(files_.revoked, crl_);
    Install(own_);
  }
  void Start(TlsSide side = TlsSide::kServer) {
    tls_ = TlsContext::Make(files_, side).value();
  }
  void Install(const Issued& issued) {
    test::WriteFile(files_.certificate, issued.certificate);
    test::WriteKey(files_.key, issued.key);
  }
  // "" or the first rejection. Forced, because writes within one tick of the
  // file system's clock may leave the same metadata.
  std::string Reload() {
    return std::string(tls_->Refresh(/*force=*/true).message());
  }
  // The files are rejected for this reason, and nothing changes.
  void ExpectRejected(const std::string& why) {
    const uint64_t generation = tls_->generation();
    const TlsFiles texts = tls_->texts();
    EXPECT_THAT(Reload(), HasSubstr(why));
    EXPECT_THAT(tls_->Refresh().message(), HasSubstr(why)) << "still";
    EXPECT_EQ(tls_->generation(), generation) << why;
    EXPECT_TRUE(tls_->texts() == texts) << why;
    Restore();
    EXPECT_EQ(Reload(), "") << why;
  }
  Principal Connect(const Issued& user) {
    return tls_->VerifyClient(user.certificate, false).value();
  }
  std::string Standing(const Principal& principal) {
    return std::string(tls_->StillGood(principal).message());
  }

  const test::TempDir dir_;
  const TlsFiles files_ = {dir_.path() + "/ca.crt", dir_.path() + "/own.crt",
                           dir_.path() + "/own.key",
                           dir_.path() + "/revoked.crl"};
  const Issued root_ = IssueRoot("root");
  const Issued middle_ = Issue(root_, {.name = "middle", .role = ""});
  const Issued own_ = Issue(middle_, {.name = "own"});
  const Issued gone_ = Issue(root_, {.name = "gone"});
  const std::string crl_ = IssueCrl(root_, {gone_});
  std::shared_ptr<TlsContext> tls_;
};

TEST_F(TlsReloadTest, ADamagedFileChangesNothing) {
  for (const std::string& path :
       {files_.ca, files_.certificate, files_.key, files_.revoked}) {
    const std::string whole = test::ReadFile(path);
    for (const std::string& text :
         {std::string(), std::string("text"), whole.substr(0, whole.size() / 3),
          whole.substr(0, whole.size() - 10)}) {
      test::WriteKey(path, text);
      ExpectRejected(path + ": ");
    }
    ASSERT_EQ(unlink(path.c_str()), 0);
    ExpectRejected(path + ": No such file");
    // Opening it must not wait for a writer.
    ASSERT_EQ(unlink(path.c_str()), 0);
    ASSERT_EQ(mkfifo(path.c_str(), 0600), 0);
    EXPECT_EQ(Reload(), path + ": not a regular file");
    ASSERT_EQ(unlink(path.c_str()), 0);
    Restore();
  }
  const std::string second = IssueRoot("second").certificate;
  for (const size_t size : {3U, 20U, 100U}) {
    test::WriteFile(files_.ca, root_.certificate + second.substr(0, size));
    ExpectRejected("truncated or malformed after certificate 1");
  }
}

TEST_F(TlsReloadTest, ACertificateThatPeersWouldRejectIsNotUsed) {
  const Issued rsa = Issue(root_, {.name = "rsa", .rsa_bits = 2048});
  Issued bare = Issue(middle_, {.name = "bare"});
  bare.certificate.resize(bare.certificate.size() - middle_.certificate.size());
  const Issued late = Issue(root_, {.name = "late", .role = "", .until_s = -1});
  const std::vector<std::pair<Issued, std::string>> table = {
      {{own_.certificate, gone_.key}, "own.key: not the key of"},
      {{own_.certificate, rsa.key}, "own.key: not the key of"},
      {{rsa.certificate, own_.key}, "own.key: not the key of"},
      {{own_.certificate, test::EncryptKey(own_.key)}, "pass phrase"},
      {Issue(root_, {.name = "weak", .rsa_bits = 512}), "key too small"},
      {Issue(IssueRoot("other"), {.name = "a"}), "not issued by a CA in"},
      {bare, "missing intermediate"},
      {Issue(root_, {.name = "a", .role = "admin"}), "lacks the role node"},
      {Issue(root_, {.name = "a", .usage = "serverAuth"}), "key usage"},
      {Issue(root_, {.name = "a", .usage = "clientAuth"}), "key usage"},
      {Issue(root_, {.name = "a", .from_s = 3600}), "is not valid before"},
      {Issue(root_, {.name = "a", .until_s = -1}), "certificate has expired"},
      {Issue(late, {.name = "a"}), "the CA \"late\" has expired"},
      {gone_, "was revoked"}};
  for (const auto& [issued, why] : table) {
    Install(issued);
    ExpectRejected(why);
  }
  Install(rsa);
  EXPECT_EQ(Reload(), "");
  EXPECT_EQ(tls_->texts().certificate, rsa.certificate);
}

TEST_F(TlsReloadTest, ACertificateForAnotherHostIsWarnedOf) {
  Install(Issue(root_, {.name = "moved", .hosts = "DNS:localhost,"}));
  EXPECT_EQ(Reload(), "");
  EXPECT_THAT(tls_->status().warnings, ::testing::IsEmpty());
  Install(Issue(root_, {.name = "other", .hosts = "DNS:other.example,"}));
  EXPECT_EQ(Reload(), "");
  EXPECT_THAT(tls_->status().warnings,
              ::testing::ElementsAre(HasSubstr("names none of the hosts")));
}

TEST_F(TlsReloadTest, AnOutdatedListReinstatesNobody) {
  const Issued ann = Issue(root_, {.name = "ann"});
  test::WriteFile(files_.revoked, IssueCrl(root_, {gone_, ann}));
  EXPECT_EQ(Reload(), "");
  test::WriteFile(files_.revoked, crl_);
  EXPECT_THAT(Reload(), HasSubstr("older than the one in use"));
  EXPECT_THAT(Standing(Connect(ann)), HasSubstr("was revoked"));
}

TEST_F(TlsReloadTest, CallersWithoutACommonNameHaveDifferentNames) {
  EXPECT_EQ(Connect(Issue(root_, {.name = "one", .name_field = "O"})).name,
            "O=one");
  EXPECT_EQ(Connect(Issue(root_, {.name = ""})).name, "localhost");
  EXPECT_NE(Connect(Issue(root_, {.name = "", .hosts = ""})).name,
            Connect(Issue(root_, {.name = "", .hosts = ""})).name);
}

TEST_F(TlsReloadTest, AMalformedRoleGivesNoRole) {
  const Principal caller =
      Connect(Issue(root_, {.name = "ann", .role = "writer?prefx=a"}));
  EXPECT_EQ(caller.name, "ann");
  EXPECT_THAT(caller.grants, ::testing::IsEmpty());
}

TEST_F(TlsReloadTest, AnEarlyCertificateIsUsedOnceItIsValid) {
  const Issued early = Issue(root_, {.name = "early", .from_s = 1});
  Install(early);
  const time_t give_up = time(nullptr) + 60;
  while (!tls_->Refresh().ok() && time(nullptr) < give_up) {
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
  EXPECT_EQ(tls_->texts().certificate, early.certificate);
}

TEST_F(TlsReloadTest, OneBadFileDoesNotHoldBackTheOthers) {
  const Issued second = IssueRoot("second");
  const Issued user = Issue(root_, {.name = "user", .role = "reader"});
  const Principal connected = Connect(user);
  test::WriteFile(files_.certificate, "");
  test::WriteFile(files_.ca, root_.certificate + second.certificate);
  test::WriteFile(files_.revoked, IssueCrl(root_, {user}));
  EXPECT_THAT(Reload(), HasSubstr("own.crt: the file is empty"));
  EXPECT_THAT(Standing(connected), HasSubstr("was revoked"));
  const Principal other = Connect(Issue(second, {.name = "other"}));

  const Issued renewed = Issue(root_, {.name = "renewed"});
  Install(renewed);
  test::WriteFile(files_.ca, root_.certificate);
  test::WriteFile(files_.revoked, "");
  EXPECT_THAT(Reload(), HasSubstr("revoked.crl: the file is empty"));
  EXPECT_EQ(tls_->texts().certificate, renewed.certificate);
  EXPECT_THAT(Standing(other), HasSubstr("no longer trusted"));
  EXPECT_THAT(Standing(connected), HasSubstr("was revoked"));
}

TEST_F(TlsReloadTest, CaRotation) {
  const Issued next = IssueRoot("root");  // the same name
  const Principal user = Connect(Issue(root_, {.name = "user"}));
  test::WriteFile(files_.ca, next.certificate);
  ExpectRejected("replace the certificate before removing its CA");

  test::WriteFile(files_.ca, root_.certificate + next.certificate);
  Install(Issue(next, {.name = "own"}));
  EXPECT_EQ(Reload(), "");
  EXPECT_EQ(Standing(user), "");
  test::WriteFile(files_.ca, next.certificate);
  EXPECT_EQ(Reload(), "");
  EXPECT_TRUE(tls_->IsStale(user));
  for (int starts = 0; starts < 2; ++starts, Start()) {
    EXPECT_THAT(tls_->status().warnings,
                ElementsAre(HasSubstr("is not signed by a CA in")));
  }
  test::WriteFile(files_.revoked, IssueCrl(next));
  EXPECT_EQ(Reload(), "");
  EXPECT_THAT(tls_->status().warnings, IsEmpty());
}

TEST_F(TlsReloadTest, AnotherCasListDoesNotReinstateRevokedCertificates) {
  const Principal gone = Connect(gone_);
  test::WriteFile(files_.revoked, IssueCrl(IssueRoot("root")));
  EXPECT_THAT(Reload(), HasSubstr("the CA \"root\" is missing"));
  EXPECT_THAT(Standing(gone), HasSubstr("was revoked"));
  test::WriteFile(files_.revoked, crl_);
  EXPECT_EQ(Reload(), "");
  EXPECT_THAT(Standing(gone), HasSubstr("was revoked"));
}

TEST_F(TlsReloadTest, EveryCertificateOfAChainIsLookedUp) {
  const Issued team = Issue(root_, {.name = "team", .role = ""});
  const Issued ann = Issue(team, {.name = "ann"});
  const Principal of_ann = Connect(ann);
  const Principal of_bob = Connect(Issue(team, {.name = "bob"}));
  test::WriteFile(files_.revoked, crl_ + IssueCrl(team, {ann}));
  EXPECT_EQ(Reload(), "");
  EXPECT_THAT(Standing(of_ann), HasSubstr("\"ann\" was revoked"));
  EXPECT_EQ(Standing(of_bob), "");
  test::WriteFile(files_.revoked, IssueCrl(root_, {gone_, team, middle_}));
  EXPECT_EQ(Reload(), "");
  EXPECT_THAT(Standing(of_bob), HasSubstr("intermediate CA that was revoked"));
  EXPECT_FALSE(tls_->CheckServer(ann.certificate).ok());
  EXPECT_THAT(tls_->status().validity.message(),
              HasSubstr("the CA \"middle\" was revoked"));
}

TEST_F(TlsReloadTest, TheEarliestExpiryOfAChainCounts) {
  const Issued brief = IssueRoot("brief", 3600);
  const Issued team = Issue(root_, {.name = "team", .role = "", .until_s = 60});
  test::WriteFile(files_.ca, root_.certificate + brief.certificate);
  for (const Issued& ca : {brief, team}) {
    const Issued issued = Issue(ca, {.name = "a"});
    Install(issued);
    EXPECT_EQ(Reload(), "");
    EXPECT_EQ(tls_->status().expires_unix, ca.expires_unix);
    EXPECT_THAT(tls_->status().expiry, HasSubstr("the CA \""));
    EXPECT_EQ(Connect(issued).expires_unix, ca.expires_unix);
  }
}

TEST_F(TlsReloadTest, AStartToleratesWhatItCanParseAndRenewalStillWorks) {
  const Issued other = IssueRoot("other");
  test::WriteFile(files_.ca, root_.certificate + "-----BEGIN CERTIFICATE-----");
  Install(Issue(other, {.name = "first"}));
  for (const TlsSide side : {TlsSide::kServer, TlsSide::kClient}) {
    Start(side);
    EXPECT_THAT(tls_->status().warnings,
                ElementsAre(HasSubstr("truncated"), HasSubstr("not issued")));
    const Issued renewed = Issue(other, {.name = "renewed"});
    Install(renewed);
    Reload();
    EXPECT_EQ(tls_->texts().certificate, renewed.certificate);
  }
}

TEST_F(TlsReloadTest, AKeyFromAPipeIsReadOnce) {
  std::array<int, 2> ends;
  ASSERT_EQ(pipe(ends.data()), 0);
  ASSERT_EQ(write(ends[1], own_.key.data(), own_.key.size()),
            static_cast<ssize_t>(own_.key.size()));
  close(ends[1]);
  TlsFiles files = files_;
  files.key = absl::StrCat("/proc/self/fd/", ends[0]);
  tls_ = TlsContext::Make(files).value();
  EXPECT_EQ(Reload(), "");
  EXPECT_EQ(tls_->texts().key, own_.key);
  EXPECT_THAT(TlsContext::Make(files).status().message(),
              HasSubstr("already read"));
  close(ends[0]);
}

TEST_F(TlsReloadTest, AnUnreadableKeyIsReportedAsSuch) {
  const bool is_root = geteuid() == 0;
  ASSERT_EQ(chmod(dir_.path().c_str(), 0755), 0);
  ASSERT_EQ(chmod(files_.key.c_str(), 0), 0);
  if (is_root && seteuid(65534) != 0) GTEST_SKIP() << "root is the only user";
  const absl::Status status = TlsContext::Make(files_).status();
  if (is_root) {
    ASSERT_EQ(seteuid(0), 0);
  }
  EXPECT_TRUE(absl::IsPermissionDenied(status)) << status;
  EXPECT_THAT(status.message(), HasSubstr(": Permission denied"));
}

TEST_F(TlsReloadTest, AResumedSessionIsVerifiedWithEarlierIntermediates) {
  const Issued team = Issue(root_, {.name = "team", .role = ""});
  const Issued ann = Issue(team, {.name = "ann"});
  const std::string leaf = ann.certificate.substr(
      0, ann.certificate.size() - team.certificate.size());
  EXPECT_FALSE(tls_->VerifyClient(leaf, /*resumed=*/true).ok());
  Connect(ann);
  EXPECT_TRUE(tls_->VerifyClient(leaf, /*resumed=*/true).ok());
  EXPECT_FALSE(tls_->VerifyClient(leaf, /*resumed=*/false).ok());
}

TEST_F(TlsReloadTest, ATls12ClientThatOffersItsSessionConnectsAgain) {
  const std::shared_ptr<SSL_CTX> other(SSL_CTX_new(TLS_method()), SSL_CTX_free);
  SSL_CTX_set_max_proto_version(other.get(), TLS1_2_VERSION);
  std::shared_ptr<SSL_SESSION> session;
  for (int connection = 0; connection < 2; ++connection) {
    const std::shared_ptr<SSL> client(SSL_new(other.get()), SSL_free);
    const std::shared_ptr<SSL> server(SSL_new(tls_->ssl().get()), SSL_free);
    BIO* near = nullptr;
    BIO* far = nullptr;
    ASSERT_EQ(BIO_new_bio_pair(&near, 0, &far, 0), 1);
    SSL_set_bio(client.get(), near, near);
    SSL_set_bio(server.get(), far, far);
    SSL_set_session(client.get(), session.get());
    for (int flight = 0; flight < 4; ++flight) {
      SSL_connect(client.get());
      SSL_accept(server.get());
    }
    ASSERT_TRUE(SSL_is_init_finished(client.get())) << connection;
    SSL_shutdown(client.get());
    session.reset(SSL_get1_session(client.get()), SSL_SESSION_free);
  }
}

}  // namespace
}  // namespace kv739
