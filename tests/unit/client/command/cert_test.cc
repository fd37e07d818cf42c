// kv739 cert: the files that it makes.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <vector>

#include "kv/net/certificates.h"
#include "kv/net/tls.h"
#include "kv/text/text.h"
#include "tests/unit/client/command/harness.h"

namespace kv739::command {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;

class CertTest : public ::testing::Test {
 protected:
  std::string Path(const std::string& file) const {
    return dir_.path() + "/" + file;
  }
  Ran Cert(std::vector<std::string> words) const {
    words.insert(words.begin(), "cert");
    words.insert(words.end(), {"--dir", dir_.path()});
    return RunCommand(std::move(words));
  }
  std::string Text(const std::string& file) const {
    std::ifstream in(Path(file));
    return {std::istreambuf_iterator<char>(in), {}};
  }
  mode_t Mode(const std::string& file) const {
    struct stat about = {};
    EXPECT_EQ(stat(Path(file).c_str(), &about), 0) << file;
    return about.st_mode & 0777;
  }
  // Whether a server with the directory's files would reject the certificate as
  // revoked.
  bool Revoked(const std::string& pem) const {
    const auto context = TlsContext::Make(
        {.ca = Path("ca.crt"), .revoked = Path("revoked.crl")});
    EXPECT_TRUE(context.ok()) << context.status();
    return context.ok() && !(*context)->StillGood(*ReadPrincipal(pem)).ok();
  }
  // Replaces ca.crt and ca.key by an intermediate CA below them, which is also
  // middle.crt.
  void SignWithAnIntermediateCa() const {
    const pki::KeyPair root = {Text("ca.crt"), Text("ca.key")};
    const pki::KeyPair middle = pki::MakeCa("middle", 2).value();
    const std::string certificate = Renew(root, middle.certificate, 2).value();
    dir_.Write("root/ca.crt", root.certificate);
    dir_.Write("root/ca.key", root.key);
    dir_.Write("middle.crt", certificate);
    dir_.Write("ca.crt", certificate + root.certificate);
    dir_.Write("ca.key", middle.key);
  }

  const TempDir dir_;
};

TEST_F(CertTest, ServersAndUsersOfOneCa) {
  const Ran ca = Cert({"ca"});
  EXPECT_EQ(ca.exit, kOk) << ca.err;
  EXPECT_THAT(ca.out, HasSubstr("ca.crt and "));
  EXPECT_EQ(Cert({"server", "db1", "10.0.0.1", "::1"}).exit, kOk);
  EXPECT_EQ(Cert({"user", "eve", "--role", "writer", "--prefix", "o/",
                  "--prefix", "p,q"})
                .exit,
            kOk);
  for (const char* name : {"ca", "db1", "eve"}) {
    EXPECT_EQ(Mode(std::string(name) + ".key") & 0137, 0) << name;
    EXPECT_EQ(Mode(std::string(name) + ".crt"), 0644) << name;
  }
  for (const char* name : {"db1", "eve"}) {
    const auto context =
        TlsContext::Make({.ca = Path("ca.crt"),
                          .certificate = Path(std::string(name) + ".crt"),
                          .key = Path(std::string(name) + ".key")});
    EXPECT_TRUE(context.ok()) << context.status();
  }
  const auto eve = ReadPrincipal(Text("eve.crt"));
  ASSERT_TRUE(eve.ok()) << eve.status();
  EXPECT_EQ(eve->name, "eve");
  EXPECT_EQ(eve->grants, (std::vector<Grant>{{Role::kWriter, "o/"},
                                             {Role::kWriter, "p,q"}}));
  EXPECT_TRUE(ReadPrincipal(Text("db1.crt"))->May(Role::kNode));
  EXPECT_EQ(Cert({"show", Path("db1.crt")}).out.substr(0, 11), "db1: node; ");
}

TEST_F(CertTest, NothingIsOverwritten) {
  const Ran early = Cert({"user", "eve"});
  EXPECT_EQ(early.exit, kUsage);
  EXPECT_THAT(early.err, HasSubstr("`kv739 cert ca` makes a CA"));
  ASSERT_EQ(Cert({"ca"}).exit, kOk);
  ASSERT_EQ(Cert({"user", "eve"}).exit, kOk);
  const std::string files =
      Text("ca.crt") + Text("ca.key") + Text("eve.crt") + Text("eve.key");
  for (const auto& words : std::vector<std::vector<std::string>>{
           {"ca"}, {"user", "eve"}, {"server", "eve"}}) {
    const Ran again = Cert(words);
    EXPECT_EQ(again.exit, kNo) << words[0];
    EXPECT_THAT(again.err, HasSubstr("already exists"));
    EXPECT_THAT(again.out, IsEmpty());
  }
  // A key whose certificate was lost.
  std::filesystem::remove(Path("eve.crt"));
  EXPECT_EQ(Cert({"user", "eve"}).exit, kNo);
  EXPECT_FALSE(std::filesystem::exists(Path("eve.crt")));
  dir_.Write("eve.crt", "");
  EXPECT_EQ(Text("ca.crt") + Text("ca.key"),
            files.substr(0, Text("ca.crt").size() + Text("ca.key").size()));
  EXPECT_EQ(files.substr(files.size() - Text("eve.key").size()),
            Text("eve.key"));
}

TEST_F(CertTest, WhatIsRefused) {
  ASSERT_EQ(Cert({"ca"}).exit, kOk);
  std::set<std::filesystem::path> before;
  for (const auto& file : std::filesystem::directory_iterator(dir_.path())) {
    before.insert(file.path());
  }
  for (const auto& words : std::vector<std::vector<std::string>>{
           {"user", "a/b"},
           {"user", "ca"},
           {"user", "x", "--role", "node"},
           {"user", "x", "--role", "admin", "--prefix", "a"},
           {"user", "x", "--prefix", ""},
           {"user", "x", "--days", "0"},
           {"server", "no name"},
           {"server", "../db1"},
           {"show", Path("none.crt")},
           {"revoke", Path("none.crt")}}) {
    const Ran ran = Cert(words);
    EXPECT_EQ(ran.exit, kUsage) << words[1] << ": " << ran.out;
    EXPECT_FALSE(ran.err.empty());
  }
  for (const auto& file : std::filesystem::directory_iterator(dir_.path())) {
    EXPECT_TRUE(before.contains(file.path())) << file;
  }
}

TEST_F(CertTest, ListsOfWhatIsRevoked) {
  ASSERT_EQ(Cert({"ca"}).exit, kOk);
  for (const char* name : {"a", "b", "c"}) {
    ASSERT_EQ(Cert({"user", name}).exit, kOk);
  }
  EXPECT_EQ(Cert({"revoke", Path("a.crt")}).exit, kOk);
  EXPECT_EQ(Cert({"revoke", Path("b.crt")}).exit, kOk);
  EXPECT_EQ(Cert({"revoke", Path("b.crt")}).exit, kOk) << "again";
  const auto context =
      TlsContext::Make({.ca = Path("ca.crt"), .revoked = Path("revoked.crl")});
  ASSERT_TRUE(context.ok()) << context.status();
  const auto good = [&](const char* name) {
    return (*context)
        ->StillGood(*ReadPrincipal(Text(std::string(name) + ".crt")))
        .ok();
  };
  EXPECT_FALSE(good("a"));
  EXPECT_FALSE(good("b"));
  EXPECT_TRUE(good("c"));

  const auto other = pki::MakeCa("other", 1);
  ASSERT_TRUE(other.ok());
  const Ran ran = Cert({"revoke", dir_.Write("other.crt", other->certificate)});
  EXPECT_EQ(ran.exit, kNo);
  EXPECT_THAT(ran.err, HasSubstr("this CA has not signed it"));
}

TEST_F(CertTest, RenewalKeepsKeyNamesRolesAndPermissions) {
  ASSERT_EQ(Cert({"ca"}).exit, kOk);
  ASSERT_EQ(Cert({"server", "db1", "10.0.0.1", "--days", "3"}).exit, kOk);
  ASSERT_EQ(Cert({"user", "eve", "--role", "writer", "--prefix", "o/"}).exit,
            kOk);
  const std::string key = Text("db1.key");
  const std::string first = Text("eve.crt");
  ASSERT_EQ(chmod(Path("db1.crt").c_str(), 0604), 0);
  const Ran ran = Cert({"renew"});
  EXPECT_EQ(ran.exit, kOk) << ran.err;
  EXPECT_THAT(ran.out, HasSubstr("eve.crt for eve: writer of o/*; valid"));
  EXPECT_NE(Text("eve.crt"), first);
  EXPECT_EQ(pki::ParseCertificates(Text("db1.crt"))[0].days, 3);
  EXPECT_EQ(Cert({"renew", "db1.crt", "--days", "30"}).exit, kOk);
  EXPECT_EQ(pki::ParseCertificates(Text("db1.crt"))[0].days, 30);
  EXPECT_EQ(Text("db1.key"), key);
  EXPECT_EQ(Mode("db1.crt"), 0604);
  EXPECT_TRUE(TlsContext::Make({.ca = Path("ca.crt"),
                                .certificate = Path("db1.crt"),
                                .key = Path("db1.key")})
                  .ok());
  BIO* const file = BIO_new_file(Path("db1.crt").c_str(), "r");
  X509* const renewed = PEM_read_bio_X509(file, nullptr, nullptr, nullptr);
  EXPECT_EQ(X509_check_host(renewed, "db1", 0, 0, nullptr), 1);
  EXPECT_EQ(X509_check_ip_asc(renewed, "10.0.0.1", 0), 1);
  X509_free(renewed);
  BIO_free(file);

  // Both have the same key, so a revocation of either is one of both.
  EXPECT_EQ(Cert({"revoke", dir_.Write("copy.pem", first)}).exit, kOk);
  EXPECT_TRUE(Revoked(first));
  EXPECT_TRUE(Revoked(Text("eve.crt")));
  EXPECT_FALSE(Revoked(Text("db1.crt")));
}

TEST_F(CertTest, RenewalDoesNotGrantAccessThatHadEnded) {
  ASSERT_EQ(Cert({"ca"}).exit, kOk);
  ASSERT_EQ(Cert({"user", "gone"}).exit, kOk);
  ASSERT_EQ(Cert({"revoke", "gone.crt"}).exit, kOk);
  const auto admin = [](const pki::KeyPair& ca, int days) {
    return pki::MakeCertificate(ca, {"x", {}, {{Role::kAdmin, ""}}, days})
        .value()
        .certificate;
  };
  dir_.Write("foreign.crt", admin(pki::MakeCa("kv739 CA", 1).value(), 1));
  dir_.Write("late.crt", admin({Text("ca.crt"), Text("ca.key")}, -1));
  const Ran all = Cert({"renew"});
  EXPECT_EQ(all.exit, kNo);
  EXPECT_THAT(all.out, IsEmpty());
  for (const char* file : {"gone.crt", "foreign.crt", "ca.crt"}) {
    const std::string before = Text(file);
    EXPECT_EQ(Cert({"renew", file}).exit, kNo) << file;
    EXPECT_EQ(Text(file), before);
  }
  EXPECT_EQ(Cert({"renew", "late.crt"}).exit, kOk);
  EXPECT_THAT(Cert({"show", "gone.crt"}).out, HasSubstr("; revoked"));
}

TEST_F(CertTest, RotationOfTheCa) {
  ASSERT_EQ(Cert({"ca"}).exit, kOk);
  for (const char* name : {"stays", "before", "during"}) {
    ASSERT_EQ(Cert({"user", name}).exit, kOk);
  }
  const std::string old_ca = Text("ca.crt");
  ASSERT_EQ(Cert({"revoke", "before.crt"}).exit, kOk);
  ASSERT_EQ(Cert({"ca", "--rotate"}).exit, kOk);
  EXPECT_EQ(Cert({"ca", "--rotate"}).exit, kNo);
  EXPECT_EQ(pki::ParseCertificates(Text("ca.crt")).size(), 2u);
  EXPECT_EQ(Cert({"revoke", "during.crt"}).exit, kOk);
  EXPECT_TRUE(Revoked(Text("before.crt")));
  EXPECT_TRUE(Revoked(Text("during.crt")));
  const Ran early = Cert({"ca", "--retire-old"});
  EXPECT_EQ(early.exit, kNo);
  EXPECT_THAT(early.err, HasSubstr("old CA: " + Path("stays.crt") + ";"));

  ASSERT_EQ(Cert({"renew"}).exit, kOk);
  ASSERT_EQ(Cert({"ca", "--retire-old"}).exit, kOk);
  EXPECT_EQ(pki::ParseCertificates(Text("ca.crt")).size(), 1u);
  EXPECT_EQ(pki::IssuersOf(Text("stays.crt"), Text("ca.crt")).size(), 1u);
  EXPECT_FALSE(Revoked(Text("stays.crt")));
  EXPECT_EQ(pki::ListsSignedBy(old_ca, Text("revoked.crl")).value(), "");
  EXPECT_EQ(Cert({"renew", "before.crt"}).exit, kNo);
  EXPECT_EQ(Cert({"ca", "--rotate"}).exit, kOk) << "the next one";
}

TEST_F(CertTest, AnIntermediateCaSignsAndIsRevoked) {
  ASSERT_EQ(Cert({"ca"}).exit, kOk);
  SignWithAnIntermediateCa();
  const Ran made = Cert({"user", "eve"});
  EXPECT_THAT(
      made.out,
      HasSubstr(
          DayOf(pki::ParseCertificates(Text("middle.crt"))[0].expires_unix) +
          ", limited by its CA"));
  EXPECT_THAT(made.err, HasSubstr("can read all keys"));
  EXPECT_EQ(pki::ParseCertificates(Text("eve.crt")).size(), 2u);
  // Without --dir, from another directory.
  EXPECT_EQ(RunCommand({"cert", "revoke", Path("eve.crt")}).exit, kOk);
  EXPECT_TRUE(pki::IsRevoked(Text("eve.crt"), Text("revoked.crl")).value());
  EXPECT_NE(
      pki::ListsSignedBy(Text("root/ca.crt"), Text("revoked.crl")).value(), "")
      << "the root's list stays";
  const Ran ran =
      RunCommand({"cert", "revoke", Path("middle.crt"), "--dir", Path("root")});
  EXPECT_THAT(ran.out, HasSubstr("all certificates that this CA signed"));
  EXPECT_TRUE(
      pki::IsRevoked(Text("middle.crt"), Text("root/revoked.crl")).value());
}

TEST_F(CertTest, TheListLastsAsLongAsTheCaAndIsNeverLost) {
  ASSERT_EQ(Cert({"ca"}).exit, kOk);
  ASSERT_EQ(Cert({"user", "eve"}).exit, kOk);
  BIO* const file = BIO_new_file(Path("revoked.crl").c_str(), "r");
  X509_CRL* const list = PEM_read_bio_X509_CRL(file, nullptr, nullptr, nullptr);
  ASSERT_NE(X509_CRL_get0_nextUpdate(list), nullptr);
  EXPECT_EQ(ASN1_TIME_cmp_time_t(
                X509_CRL_get0_nextUpdate(list),
                pki::ParseCertificates(Text("ca.crt"))[0].expires_unix),
            0);
  X509_CRL_free(list);
  BIO_free(file);
  const std::string cut =
      Text("revoked.crl") + Text("revoked.crl").substr(0, 99);
  dir_.Write("revoked.crl", cut);
  EXPECT_EQ(Cert({"revoke", "eve.crt"}).exit, kUsage);
  EXPECT_EQ(Text("revoked.crl"), cut);
  dir_.Write("revoked.crl", "");
  EXPECT_EQ(Cert({"revoke", "eve.crt"}).exit, kUsage);
  EXPECT_EQ(Text("revoked.crl"), "");
}

TEST_F(CertTest, LongNamesStayDistinct) {
  ASSERT_EQ(Cert({"ca"}).exit, kOk);
  const std::string pod = std::string(60, 'a') + ".kv739.svc.cluster.local";
  ASSERT_EQ(Cert({"server", pod}).exit, kOk);
  ASSERT_EQ(Cert({"user", pod + "2"}).exit, kOk);
  EXPECT_NE(ReadPrincipal(Text(pod + ".crt"))->name,
            ReadPrincipal(Text(pod + "2.crt"))->name);
  EXPECT_EQ(Cert({"server", std::string(253, 'b')}).exit, kOk);
}

TEST_F(CertTest, Json) {
  const auto ask = [&](const std::vector<std::string>& words) {
    std::vector<std::string> all = words;
    all.emplace_back("--json");
    return nlohmann::json::parse(Cert(all).out, nullptr, false);
  };
  EXPECT_EQ(ask({"ca"})["key"], Path("ca.key"));
  const auto made = ask({"user", "eve", "--prefix", "o/"});
  EXPECT_EQ(made["certificate"], Path("eve.crt"));
  const auto shown = ask({"show", Path("eve.crt")});
  EXPECT_EQ(shown["name"], "eve");
  EXPECT_EQ(shown["roles"], nlohmann::json({"reader of o/*"}));
  EXPECT_EQ(shown["until"], made["until"]);
  EXPECT_EQ(ask({"revoke", Path("eve.crt")})["list"], Path("revoked.crl"));
}

class ClusterPemTest : public CertTest {
 protected:
  void SetUp() override { ASSERT_EQ(Cluster({}).exit, 0); }

  Ran Cluster(std::vector<std::string> words) const {
    words.insert(words.begin(), {"cert", "cluster", Path("cluster.pem")});
    return RunCommand(std::move(words));
  }
  // A server with a copy of the file as it is now.
  std::shared_ptr<TlsContext> Holder(const std::string& name) const {
    std::filesystem::copy_file(Path("cluster.pem"), Path(name));
    return TlsContext::Make({.ca = Path(name)}, TlsSide::kServer,
                            {name, {"db1"}})
        .value();
  }
  static bool Accepts(const TlsContext& one, const TlsContext& other) {
    return one.CheckServer(other.texts().certificate).ok();
  }
};

TEST_F(ClusterPemTest, IsSecretAndNeverOverwritten) {
  EXPECT_EQ(Mode("cluster.pem"), 0600U);
  const std::string before = Text("cluster.pem");
  EXPECT_THAT(Cluster({}).err, HasSubstr("already exists"));
  EXPECT_THAT(Cluster({"--write-ca", Path("cluster.pem")}).err,
              HasSubstr("has a private key"));
  EXPECT_THAT(Cluster({"--retire-old"}).err, HasSubstr("has no old CA"));
  ASSERT_EQ(Cluster({"--write-ca", Path("public.crt")}).exit, 0);
  EXPECT_EQ(Text("cluster.pem"), before);
  EXPECT_EQ(Text("public.crt"), pki::ParseCertificates(before).at(0).pem);

  ASSERT_EQ(chmod(Path("cluster.pem").c_str(), 0644), 0);
  EXPECT_TRUE(absl::IsPermissionDenied(
      TlsContext::Make({.ca = Path("cluster.pem")}).status()));
}

TEST_F(ClusterPemTest, OnlyNeighboringStepsOfARotationAcceptEachOther) {
  const auto leaked = Holder("leaked");
  ASSERT_EQ(Cluster({"--rotate"}).exit, 0);
  EXPECT_THAT(Cluster({"--rotate"}).err, HasSubstr("--retire-old"));
  const auto between = Holder("between");
  ASSERT_EQ(Cluster({"--retire-old"}).exit, 0);
  const auto after = Holder("after");
  for (const auto& other : {leaked, after}) {
    EXPECT_TRUE(Accepts(*between, *other));
    EXPECT_TRUE(Accepts(*other, *between));
  }
  EXPECT_FALSE(Accepts(*after, *leaked));
  EXPECT_FALSE(Accepts(*leaked, *after));
}

TEST_F(ClusterPemTest, AHolderKeepsItsCertificateUntilAWholeNewFileArrives) {
  const auto server = Holder("copy");
  const TlsFiles before = server->texts();
  EXPECT_TRUE(server->Refresh(/*force=*/true).ok());
  EXPECT_EQ(server->texts(), before);

  ASSERT_EQ(Cluster({"--rotate"}).exit, 0);
  const std::string next = Text("cluster.pem");
  for (size_t size = 0; size + 10 < next.size(); size += 37) {
    std::ofstream(Path("copy")) << next.substr(0, size);
    EXPECT_FALSE(server->Refresh(/*force=*/true).ok()) << size;
    EXPECT_EQ(server->texts(), before) << size;
  }
  std::ofstream(Path("copy")) << next;
  EXPECT_TRUE(server->Refresh(/*force=*/true).ok());
  EXPECT_NE(server->texts().certificate, before.certificate);
}

TEST_F(ClusterPemTest, SignsTheCertificatesOfUsers) {
  ASSERT_EQ(Cert({"user", "ann", "--role", "writer"}).exit, 0);
  const auto server = Holder("copy");
  const auto ann = server->VerifyClient(Text("ann.crt"), /*resumed=*/false);
  ASSERT_TRUE(ann.ok()) << ann.status();
  EXPECT_TRUE(ann->May(Role::kWriter));
  EXPECT_FALSE(ann->May(Role::kAdmin));
}

}  // namespace
}  // namespace kv739::command
