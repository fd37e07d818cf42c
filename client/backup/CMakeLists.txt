# Backup and restore. These two libraries take clock, network and storage as inputs,
# so the simulator runs them too.
file(GLOB file_sources CONFIGURE_DEPENDS files/*.cc)
file(GLOB backup_sources CONFIGURE_DEPENDS *.cc)
kv739_library(kv739_backup_files ${file_sources})
kv739_unity(kv739_backup_files)
target_link_libraries(kv739_backup_files PUBLIC kv739_common absl::str_format absl::time
  OpenSSL::Crypto PkgConfig::ZSTD)
kv739_library(kv739_backup ${backup_sources})
kv739_unity(kv739_backup)
target_link_libraries(kv739_backup PUBLIC kv739_backup_files)

# Only kv739-backup and tests link it: libcurl brings some thirty libraries along.
file(GLOB storage_sources CONFIGURE_DEPENDS storages/*.cc)
kv739_library(kv739_backup_storages ${storage_sources})
kv739_unity(kv739_backup_storages)
kv739_seldom(kv739_backup_storages ONCE)
target_link_libraries(kv739_backup_storages PUBLIC kv739_common absl::status absl::statusor absl::strings
  PRIVATE absl::str_format Boost::headers OpenSSL::Crypto PkgConfig::CURL)
