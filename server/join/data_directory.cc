#include "server/join/data_directory.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "kv/base/types.h"
#include "kv/store/space_ledger.h"
#include "server/auth/audit_log.h"
#include "server/base/durable_file.h"
#include "server/base/identity_file.h"
#include "server/join/encryption.h"
#include "server/log/logging.h"
#include "server/os/exit_code.h"

namespace kv739::server {
namespace {

constexpr size_t kMaxIdentityBytes = 4096;
// Peers that are remembered; a cluster is far smaller.
constexpr size_t kMaxPeers = 65'536;
constexpr size_t kMaxPeersBytes = kMaxPeers * 64;
constexpr size_t kMaxLostLogBytes = 4 << 20;
constexpr size_t kMaxDamageBytes = 4096;

constexpr char kLock[] = "LOCK";
constexpr char kIdentity[] = "identity";
constexpr char kInitialized[] = "initialized";
constexpr char kWal[] = "wal";
constexpr char kDb[] = "db";
constexpr char kPeers[] = "peers";
constexpr char kVouched[] = "vouched";
constexpr char kMap[] = "cluster_map";
constexpr char kDamaged[] = "damaged";
constexpr char kLostLog[] = "lost_log";
constexpr char kMoving[] = "lost_log.moving";
constexpr char kInUse[] = "IN_USE";   // in wal/; its own names are others
constexpr char kDamage[] = "DAMAGE";  // in db/, with which it goes away

// The LOCK file, locked. flock() ends with the process however that ends, so
// nothing has to be cleaned up after a crash; the number in the file is for
// people only.
class DirectoryLock {
 public:
  DirectoryLock() = default;
  DirectoryLock(const DirectoryLock&) = delete;
  DirectoryLock& operator=(const DirectoryLock&) = delete;
  ~DirectoryLock() {
    if (fd_ >= 0) ::close(fd_);
  }

  absl::Status Take(const std::string& dir) {
    const std::string path = absl::StrCat(dir, "/", kLock);
    fd_ = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd_ < 0) return FileError("cannot open", path, errno);
    int rc = 0;
    do {
      rc = ::flock(fd_, LOCK_EX | LOCK_NB);
    } while (rc != 0 && errno == EINTR);
    if (rc != 0) {
      if (errno != EWOULDBLOCK) return FileError("cannot lock", path, errno);
      return absl::FailedPreconditionError(
          absl::StrCat("the data directory ", dir, " is in use by ", Holder()));
    }
    const std::string pid = absl::StrCat(::getpid(), "\n");
    // On a full disk, the file may stay empty.
    const ssize_t written = ::pwrite(fd_, pid.data(), pid.size(), 0);
    [[maybe_unused]] const int ignored =
        ::ftruncate(fd_, written < 0 ? 0 : written);
    return absl::OkStatus();
  }

 private:
  std::string Holder() const {
    char text[32];
    const ssize_t n = ::pread(fd_, text, sizeof(text), 0);
    int64_t pid = 0;
    if (n <= 0 || !absl::SimpleAtoi(absl::string_view(text, n), &pid)) {
      return "another process";
    }
    return absl::StrCat("process ", pid,
                        pid == ::getpid() ? " (this one)" : "");
  }

  int fd_ = -1;
};

uint64_t DrawIncarnation() {
  uint64_t drawn = 0;
  while (drawn == 0) {  // 0 means "none"
    if (::getrandom(&drawn, sizeof(drawn), 0) != sizeof(drawn)) drawn = 0;
  }
  return drawn;
}

absl::StatusOr<bool> Exists(const std::string& path) {
  struct stat info;
  if (::lstat(path.c_str(), &info) == 0) return true;
  if (errno == ENOENT) return false;
  return FileError("cannot stat", path, errno);
}

bool LeadsNowhere(const std::string& path) {
  return Exists(path).value_or(false) && ::access(path.c_str(), F_OK) != 0 &&
         errno == ENOENT;
}

// What file systems and filers put into directories by themselves. None of it
// is anybody's data.
constexpr std::array<absl::string_view, 6> kOfTheFileSystem = {
    "lost+found", ".snapshot", ".snapshots", ".snap", ".zfs", ".ckpt"};

// The first name in `dir`, by the alphabet, for which `counts` is true and that
// is not the file system's; empty when there is none.
template <typename F>
absl::StatusOr<std::string> FirstName(const std::string& dir, F counts) {
  std::unique_ptr<DIR, int (*)(DIR*)> entries(::opendir(dir.c_str()),
                                              ::closedir);
  if (entries == nullptr) return FileError("cannot list", dir, errno);
  std::string first;
  while (const dirent* entry = ::readdir(entries.get())) {
    const std::string name = entry->d_name;
    if (name == "." || name == "..") continue;
    if (absl::c_linear_search(kOfTheFileSystem, name)) continue;
    if ((first.empty() || name < first) && counts(name)) first = name;
  }
  return first;
}
absl::StatusOr<std::string> FirstName(const std::string& dir) {
  return FirstName(dir, [](const std::string&) { return true; });
}

// Refuses a directory that has no identity and yet holds something: another
// program's, or ours with the identity gone. Nothing is touched.
absl::Status CheckNew(const std::string& dir) {
  const auto exists = Exists(absl::StrCat(dir, "/", kIdentity));
  if (!exists.ok() || *exists) return exists.status();
  const auto foreign = DataDirectory::FirstObstacle(dir);
  if (!foreign.ok()) return foreign.status();
  if (!foreign->empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the data directory ", dir, " is not empty (it contains '", *foreign,
        "') and has no 'identity' file: it is not a kv739d data directory, or "
        "it is corrupt; nothing was changed"));
  }
  return absl::OkStatus();
}

class PosixDataDirectory : public DataDirectory {
 public:
  PosixDataDirectory(std::string path, kv::Keyring keys)
      : path_(std::move(path)), keys_(std::move(keys)) {}

  absl::Status Open() {
    if (LeadsNowhere(path_)) {
      return AsPassing(absl::FailedPreconditionError(absl::StrCat(
          "the data directory ", path_,
          " is a link that leads nowhere (is its disk mounted?)")));
    }
    if (absl::Status s = MakeDirectories(path_); !s.ok()) return s;
    // Once before anything is created, and again when nobody else can.
    if (absl::Status s = CheckNew(path_); !s.ok()) return s;
    if (absl::Status s = lock_.Take(path_); !s.ok()) return s;
    if (absl::Status s = CheckNew(path_); !s.ok()) return s;
    return OpenIdentity();
  }

  bool has_identity() const override { return has_identity_; }

  absl::Status MakeIdentity(uint64_t cluster_id, raft::NodeId node,
                            const std::string& address) override {
    if (has_identity_) {
      return absl::FailedPreconditionError("it has an identity already");
    }
    Identity made;
    made.cluster_id = cluster_id;
    made.node = node;
    made.address = address;
    made.incarnation = reserved_ != 0 ? reserved_ : DrawIncarnation();
    made.stored_as = StoredAsWanted();
    absl::Status s = WriteFileDurably(File(kIdentity), FormatIdentity(made));
    if (!s.ok()) return s;
    saved_ = identity_ = made;
    keys_.accepts_plaintext = !keys_.current;
    return OpenContent();
  }

  // Uses the temporary file of `identity`, so that the rename which creates the
  // identity also ends the reservation.
  absl::StatusOr<uint64_t> ReserveIncarnation() override {
    if (has_identity_) return identity_.incarnation;
    const std::string path = absl::StrCat(File(kIdentity), kUnfinishedSuffix);
    const auto found = ParseIdentity(
        ReadWholeFile(path, kMaxIdentityBytes).value_or(""), path);
    reserved_ = found.ok() ? found->incarnation : DrawIncarnation();
    if (found.ok()) return reserved_;
    absl::Status s =
        WriteFileDurably(path, FormatIdentity({.incarnation = reserved_}));
    if (!s.ok()) return s;
    return reserved_;
  }

  absl::Status OpenContent() {
    has_identity_ = true;
    const auto initialized = Exists(File(kInitialized));
    if (!initialized.ok()) return initialized.status();
    initialized_ = *initialized;
    if (absl::Status s = OpenLostLogs(); !s.ok()) return s;
    for (const std::string& dir : {wal_path(), db_path()}) {
      absl::Status s = initialized_ && !setting_aside_ ? CheckFilled(dir)
                                                       : MakeDirectories(dir);
      if (!s.ok()) return s;
    }
    if (absl::Status s = OpenPeers(); !s.ok()) return s;
    return OpenVouched();
  }

  const Identity& identity() const override { return identity_; }

  absl::Status SaveAddress(const std::string& address) override {
    return SaveInIdentity(&Identity::address, address);
  }

  kv::Keyring keys() const override { return keys_; }
  void FollowConversion() override;
  EncryptionState encryption() const override {
    const absl::MutexLock lock(&mutex_);
    return encryption_;
  }

  bool initialized() const override { return initialized_; }

  absl::Status MarkInitialized() override {
    if (initialized_) return absl::OkStatus();
    absl::Status s = MarkLog();
    if (!s.ok()) return s;
    s = WriteFileDurably(File(kInitialized),
                         "The replicas of this server have been made.\n");
    if (s.ok()) initialized_ = true;
    return s;
  }

  std::string wal_path() const override { return File(kWal); }
  std::string db_path() const override { return File(kDb); }
  std::string map_path() const override { return MapPath(path_); }
  std::string install_path() const override { return File("install"); }

  absl::Status MarkDamage(absl::string_view reason) override;
  std::string damage() const override {
    return ReadWholeFile(DamageMark(), kMaxDamageBytes).value_or("");
  }
  absl::Status SetAside(const LostLogs& lost) override;
  const LostLogs& lost_logs() const override { return lost_logs_; }
  bool setting_aside() const override { return setting_aside_; }
  absl::Status FinishSetAside() override;
  absl::Status AddLostLog(raft::GroupId group, const LostLog& log) override;
  absl::Status ForgetLostLogs() override;
  std::string DamagedPath() const override {
    std::string path = File(kDamaged);
    return Exists(path).value_or(false) ? path : std::string();
  }

  absl::Status CheckPeer(raft::NodeId peer, uint64_t incarnation) override;
  absl::Status SaveVouched(const PeerIncarnations& vouched) override {
    vouched_ = vouched;
    return WriteFileDurably(File(kVouched), FormatPeers(vouched));
  }
  PeerIncarnations Vouched() const override { return vouched_; }
  void DeleteVouched() override { ::unlink(File(kVouched).c_str()); }
  absl::Status KeepLevel(uint32_t level) override;
  bool HasMet(raft::NodeId peer) const override {
    const absl::MutexLock lock(&mutex_);
    return peers_.contains(peer);
  }
  PeerIncarnations Incarnations() const override {
    const absl::MutexLock lock(&mutex_);
    PeerIncarnations all = peers_;
    all[identity_.node] = identity_.incarnation;
    return all;
  }

 private:
  std::string File(absl::string_view name) const {
    return absl::StrCat(path_, "/", name);
  }

  std::string DamageMark() const {
    return absl::StrCat(db_path(), "/", kDamage);
  }

  // For the small files that a start cannot do without.
  absl::Status WithBallast(absl::FunctionRef<absl::Status()> write) const {
    return kv::SpaceLedger::Open(db_path(), db_path(), 0)->Allocate(0, write);
  }

  // The log makes its first file with its first write; until then this one
  // tells it from a log that is gone, see CheckFilled().
  absl::Status MarkLog() const {
    return WriteFileDurably(absl::StrCat(wal_path(), "/", kInUse),
                            "The log of this server is here.\n");
  }

  StoredAs StoredAsWanted() const {
    return keys_.current ? StoredAs::kEncrypted : StoredAs::kPlaintext;
  }
  template <typename T>
  absl::Status SaveInIdentity(T Identity::*field, const T& value) {
    mutex_.LockWhen(absl::Condition(
        +[](bool* busy) { return !*busy; }, &writing_));
    writing_ = true;
    mutex_.Unlock();
    saved_.*field = value;
    absl::Status s = WithBallast([this] {
      return WriteFileDurably(File(kIdentity), FormatIdentity(saved_));
    });
    const absl::MutexLock lock(&mutex_);
    writing_ = false;
    return s;
  }

  absl::Status OpenLostLogs();
  absl::Status CheckMovable() const;
  absl::Status Move();
  absl::Status MoveBack(absl::string_view why);

  // A server that was made and finds its log or its data gone (a disk that is
  // not mounted) must not start from nothing under its old name: it would
  // vote again on what it has forgotten.
  absl::Status CheckFilled(const std::string& dir) const {
    const auto name = FirstName(dir);
    if (name.ok() && !name->empty()) return absl::OkStatus();
    const bool unmounted = name.ok() || LeadsNowhere(dir);
    const absl::Status lost = absl::DataLossError(absl::StrCat(
        dir, name.ok() ? " is empty" : " cannot be read",
        " although this server has run before (",
        unmounted ? "is its disk mounted?" : name.status().message(),
        "). Restore it, or remove this server from its groups and add it again "
        "with an empty data directory"));
    return unmounted ? AsPassing(lost) : lost;
  }

  absl::Status OpenIdentity() {
    const std::string path = File(kIdentity);
    const auto exists = Exists(path);
    if (!exists.ok()) return exists.status();
    if (!*exists) return absl::OkStatus();
    const auto text = ReadWholeFile(path, kMaxIdentityBytes);
    if (!text.ok()) {
      return absl::DataLossError(text.status().message());
    }
    const auto found = ParseIdentity(*text, path);
    if (!found.ok()) return found.status();
    saved_ = identity_ = *found;
    absl::Status s = CheckKeys(path_, found->stored_as, keys_);
    if (!s.ok()) return WithExit(s, kExitUsage);
    keys_.accepts_plaintext =
        found->stored_as != StoredAs::kEncrypted || !keys_.current;
    // This precedes the first file of the other kind.
    if (found->stored_as != StoredAsWanted()) {
      identity_.stored_as = StoredAs::kMixed;
      s = SaveInIdentity(&Identity::stored_as, StoredAs::kMixed);
    }
    if (s.ok() && !keys_.empty()) {
      s = WithBallast([this] { return ConvertSmallFiles(path_, keys_); });
    }
    return s.ok() ? OpenContent() : s;
  }

  absl::Status OpenVouched() {
    const auto text = ReadWholeFile(File(kVouched), kMaxPeersBytes);
    if (absl::IsNotFound(text.status())) return absl::OkStatus();
    if (!text.ok()) return absl::DataLossError(text.status().message());
    const auto vouched = ParsePeers(*text, File(kVouched));
    if (vouched.ok()) vouched_ = *vouched;
    return vouched.status();
  }

  absl::Status OpenPeers() {
    const auto text = ReadWholeFile(File(kPeers), kMaxPeersBytes);
    if (absl::IsNotFound(text.status())) return absl::OkStatus();
    if (!text.ok()) return absl::DataLossError(text.status().message());
    uint32_t level = 0;
    auto peers = ParsePeers(*text, File(kPeers), &level);
    if (!peers.ok()) return peers.status();
    if (level > kv::kFeatureLevel) {
      return absl::FailedPreconditionError(
          absl::StrCat(File(kPeers), ": the cluster has feature level ", level,
                       ", but this kv739d supports only up to level ",
                       kv::kFeatureLevel, "; install a newer version"));
    }
    absl::MutexLock lock(&mutex_);
    level_ = level;
    peers_ = *std::move(peers);
    return absl::OkStatus();
  }

  absl::Status CheckKnown(raft::NodeId peer, uint64_t known,
                          uint64_t incarnation) const {
    if (known == incarnation) return absl::OkStatus();
    return absl::FailedPreconditionError(absl::StrCat(
        ServerName(peer), " was last seen with data directory ",
        FormatId(known), " but now has ", FormatId(incarnation),
        ": one of the two servers has a data directory from an earlier cluster "
        "with the same addresses, or from a restored older disk. The server is "
        "excluded; keep both directories until you know which one has the data "
        "you need"));
  }

  const std::string path_;
  kv::Keyring keys_;
  DirectoryLock lock_;
  Identity identity_;
  Identity saved_;  // belongs to the thread that has set writing_
  uint64_t reserved_ = 0;
  PeerIncarnations vouched_;
  bool has_identity_ = false;
  bool initialized_ = false;
  LostLogs lost_logs_;
  bool setting_aside_ = false;

  mutable absl::Mutex mutex_;
  PeerIncarnations peers_ ABSL_GUARDED_BY(mutex_);  // durable ones only
  // One thread writes the file, without the mutex; those that bring another
  // new peer wait for it, those whose peer is known do not.
  bool writing_ ABSL_GUARDED_BY(mutex_) = false;
  uint32_t level_ ABSL_GUARDED_BY(mutex_) = 0;  // in the file
  EncryptionState encryption_ ABSL_GUARDED_BY(mutex_) = {"", !keys_.empty()};
};

void PosixDataDirectory::FollowConversion() {
  if (!encryption().converting) return;
  // One scan can miss a file that is renamed meanwhile.
  EncryptionState state = ScanDataFiles(path_, keys_);
  if (!state.converting) state = ScanDataFiles(path_, keys_);
  if (!state.converting) {
    // No deleted file may come back after the identity has changed.
    absl::Status s;
    for (const auto& dir : {wal_path(), db_path(), install_path(), path_}) {
      if (Exists(dir).value_or(true)) s.Update(SyncDirectory(dir));
    }
    if (s.ok() && identity_.stored_as == StoredAs::kMixed) {
      s = SaveInIdentity(&Identity::stored_as, StoredAsWanted());
    }
    if (!s.ok()) LogWarn("cannot finish the conversion: ", s.message());
    state.converting = !s.ok();
  }
  const absl::MutexLock lock(&mutex_);
  encryption_ = state;
}

// ---- a damaged store ----

absl::Status PosixDataDirectory::OpenLostLogs() {
  const auto moving = Exists(File(kMoving));
  if (!moving.ok()) return moving.status();
  setting_aside_ = *moving;
  const std::string path = File(setting_aside_ ? kMoving : kLostLog);
  const auto text = ReadWholeFile(path, kMaxLostLogBytes);
  if (absl::IsNotFound(text.status())) return absl::OkStatus();
  if (!text.ok()) return absl::DataLossError(text.status().message());
  auto logs = ParseLostLogs(*text, path);
  if (!logs.ok()) return logs.status();
  lost_logs_ = *std::move(logs);
  return setting_aside_ ? Move() : absl::OkStatus();
}

// A link or a disk of its own stays where it is, and what is on it too.
absl::Status PosixDataDirectory::CheckMovable() const {
  const auto there = Exists(File(kDamaged));
  if (!there.ok()) return there.status();
  if (*there) {
    return absl::FailedPreconditionError(
        absl::StrCat(File(kDamaged),
                     " already exists from an earlier quarantine. Move it away "
                     "and restart the server"));
  }
  struct stat own;
  if (::lstat(absl::StrCat(path_, "/.").c_str(), &own) != 0) {
    return FileError("cannot stat", path_, errno);
  }
  for (const std::string& dir : {db_path(), wal_path()}) {
    struct stat info;
    if (::lstat(dir.c_str(), &info) != 0) {
      return FileError("cannot stat", dir, errno);
    }
    if (!S_ISDIR(info.st_mode) || info.st_dev != own.st_dev) {
      return absl::FailedPreconditionError(
          absl::StrCat(dir, " is a separate file system or a symbolic link"));
    }
  }
  return absl::OkStatus();
}

absl::Status PosixDataDirectory::MarkDamage(absl::string_view reason) {
  absl::Status s = CheckMovable();
  if (!s.ok()) return s;
  return WriteFileDurably(DamageMark(), reason.substr(0, kMaxDamageBytes));
}

absl::Status PosixDataDirectory::SetAside(const LostLogs& lost) {
  absl::Status s = CheckMovable();
  if (!s.ok()) return s;
  s = WriteFileDurably(File(kMoving), FormatLostLogs(lost));
  if (!s.ok()) return s;
  lost_logs_ = lost;
  setting_aside_ = true;
  return Move();
}

// The new directories are made when both old ones are away for good, so what
// is in damaged/ is always the old one.
absl::Status PosixDataDirectory::Move() {
  absl::Status s = MakeDirectories(File(kDamaged));
  if (!s.ok()) return s;
  for (const char* name : {kDb, kWal}) {
    const std::string target = absl::StrCat(File(kDamaged), "/", name);
    const auto moved = Exists(target);
    if (!moved.ok()) return moved.status();
    if (*moved) continue;
    if (::rename(File(name).c_str(), target.c_str()) != 0) {
      return MoveBack(FileError("cannot move", File(name), errno).message());
    }
  }
  s = SyncDirectory(File(kDamaged));
  if (s.ok()) s = SyncDirectory(path_);
  if (s.ok()) s = MakeDirectories(db_path());
  if (s.ok()) s = MakeDirectories(wal_path());
  return s;
}

absl::Status PosixDataDirectory::MoveBack(absl::string_view why) {
  // wal/ is moved last, so it is db/ alone that may be away.
  const std::string db = absl::StrCat(File(kDamaged), "/", kDb);
  const auto moved = Exists(db);
  if (!moved.ok()) return moved.status();
  if (*moved && ::rename(db.c_str(), db_path().c_str()) != 0) {
    return FileError("cannot move back", db, errno);
  }
  if (::rmdir(File(kDamaged).c_str()) != 0) {
    return FileError("cannot remove", File(kDamaged), errno);
  }
  absl::Status s = SyncDirectory(path_);
  if (!s.ok()) return s;
  if (::unlink(File(kMoving).c_str()) != 0) {
    return FileError("cannot remove", File(kMoving), errno);
  }
  setting_aside_ = false;
  s = SyncDirectory(path_);
  return s.ok() ? absl::FailedPreconditionError(why) : s;
}

absl::Status PosixDataDirectory::FinishSetAside() {
  // Whoever puts the old store back has mended it.
  const std::string mark = absl::StrCat(File(kDamaged), "/", kDb, "/", kDamage);
  if (::unlink(mark.c_str()) != 0 && errno != ENOENT) {
    return FileError("cannot remove", mark, errno);
  }
  absl::Status s = MarkLog();
  if (!s.ok()) return s;
  if (::rename(File(kMoving).c_str(), File(kLostLog).c_str()) != 0) {
    return FileError("cannot rename to", File(kLostLog), errno);
  }
  s = SyncDirectory(path_);
  if (s.ok()) setting_aside_ = false;
  return s;
}

absl::Status PosixDataDirectory::AddLostLog(raft::GroupId group,
                                            const LostLog& log) {
  lost_logs_[group] = log;
  return WriteFileDurably(File(kLostLog), FormatLostLogs(lost_logs_));
}

absl::Status PosixDataDirectory::ForgetLostLogs() {
  if (::unlink(File(kLostLog).c_str()) != 0 && errno != ENOENT) {
    return FileError("cannot remove", File(kLostLog), errno);
  }
  lost_logs_.clear();
  return absl::OkStatus();
}

absl::Status PosixDataDirectory::CheckPeer(raft::NodeId peer,
                                           uint64_t incarnation) {
  if (!peer || incarnation == 0) {
    return absl::InvalidArgumentError("a peer without node id or incarnation");
  }
  if (peer == identity_.node) {
    return CheckKnown(peer, identity_.incarnation, incarnation);
  }
  PeerIncarnations wanted;
  uint32_t level = 0;
  {
    absl::MutexLock lock(&mutex_);
    for (;;) {
      const auto known = peers_.find(peer);
      if (known != peers_.end()) {
        return CheckKnown(peer, known->second, incarnation);
      }
      if (!writing_) break;
      mutex_.Await(absl::Condition(
          +[](bool* writing) { return !*writing; }, &writing_));
    }
    if (peers_.size() >= kMaxPeers) {
      return absl::ResourceExhaustedError(
          absl::StrCat("more than ", kMaxPeers, " peers"));
    }
    writing_ = true;
    wanted = peers_;
    level = level_;
  }
  wanted.emplace(peer, incarnation);
  const absl::Status written = WithBallast([&] {
    return WriteFileDurably(File(kPeers), FormatPeers(wanted, level));
  });
  absl::MutexLock lock(&mutex_);
  writing_ = false;
  if (written.ok()) peers_ = std::move(wanted);
  return written;
}

absl::Status PosixDataDirectory::KeepLevel(uint32_t level) {
  PeerIncarnations peers;
  {
    absl::MutexLock lock(&mutex_);
    mutex_.Await(absl::Condition(
        +[](bool* writing) { return !*writing; }, &writing_));
    if (level <= level_) return absl::OkStatus();
    writing_ = true;
    peers = peers_;
  }
  const absl::Status written =
      WriteFileDurably(File(kPeers), FormatPeers(peers, level));
  absl::MutexLock lock(&mutex_);
  writing_ = false;
  if (written.ok()) level_ = level;
  return written;
}

}  // namespace

absl::StatusOr<std::unique_ptr<DataDirectory>> DataDirectory::Open(
    const std::string& path, kv::Keyring keys) {
  auto directory = std::make_unique<PosixDataDirectory>(path, std::move(keys));
  const absl::Status s =
      path.empty() ? absl::InvalidArgumentError("a data directory needs a path")
                   : directory->Open();
  if (s.ok()) return directory;
  return ExitCodeOf(s) == kExitUsage ? s : WithExit(s, kExitDirectory);
}

absl::StatusOr<std::string> DataDirectory::FirstObstacle(
    const std::string& path) {
  const auto exists = Exists(path);
  if (!exists.ok()) return exists.status();
  if (!*exists) return std::string();
  return FirstName(path, [&](const std::string& name) {
    // What a first start that was cut off leaves behind.
    if (name == kLock ||
        name.starts_with(absl::StrCat(kIdentity, kUnfinishedSuffix))) {
      return false;
    }
    // The start port writes the audit log while no server runs here.
    if (name.starts_with(AuditLog::kFileName)) return false;
    if (name != kWal && name != kDb) return true;
    // A disk of its own, or a link to one, that was prepared.
    const auto inside = FirstName(absl::StrCat(path, "/", name));
    return !inside.ok() || !inside->empty();
  });
}

absl::StatusOr<Identity> DataDirectory::ReadIdentity(const std::string& path) {
  const std::string file = absl::StrCat(path, "/", kIdentity);
  const auto text = ReadWholeFile(file, kMaxIdentityBytes);
  if (!text.ok()) return text.status();
  return ParseIdentity(*text, file);
}

std::string DataDirectory::MapPath(const std::string& path) {
  return absl::StrCat(path, "/", kMap);
}

absl::StatusOr<bool> DataDirectory::HasIdentity(const std::string& path) {
  return Exists(absl::StrCat(path, "/", kIdentity));
}

}  // namespace kv739::server
