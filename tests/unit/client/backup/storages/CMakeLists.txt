# Where `kv739 backup` keeps its files: directories and S3.
kv739_tests(command_storage_tests PREFIX backup_
  TESTS storage_test.cc s3_test.cc
  SUPPORT mock_s3.cc
  COVERS client/backup/storages/
  LIBS kv739_backup_storages kv739_test_certificates OpenSSL::SSL
  LABELS unit)
# Skipped unless `weed` is on PATH.
kv739_test(backup_seaweedfs_test SOURCES seaweedfs_test.cc
  LIBS kv739_backup_storages kv739_test_cluster TIMEOUT 600 LABELS long)
set_tests_properties(backup_seaweedfs_test PROPERTIES SKIP_REGULAR_EXPRESSION "weed is not on PATH")
