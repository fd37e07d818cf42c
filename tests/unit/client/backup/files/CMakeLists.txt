# The files of a backup, in a storage in memory.
kv739_tests(backup_files_tests PREFIX backup_ TESTS files_test.cc
  COVERS client/backup/
  LIBS kv739_backup_files LABELS unit)
