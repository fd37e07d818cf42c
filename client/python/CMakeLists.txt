# The Python module. It is not compiled: it loads lib739kv.so.1 when it is
# imported.

# Debian's python3 looks here below /usr; below /usr/local it is
# lib/python3.11/dist-packages, and elsewhere PYTHONPATH says.
set(KV739_PYTHON_DIR lib/python3/dist-packages CACHE STRING
  "Where the Python module is installed, below the prefix")

install(DIRECTORY kv739 DESTINATION ${KV739_PYTHON_DIR} COMPONENT python3-kv739
  FILES_MATCHING PATTERN "*.py" PATTERN py.typed PATTERN __pycache__ EXCLUDE)
# What importlib.metadata and pip know of it. Wheels use the same file (backend/).
configure_file(METADATA.in METADATA @ONLY)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/METADATA COMPONENT python3-kv739
  DESTINATION ${KV739_PYTHON_DIR}/kv739-${PROJECT_VERSION}.dist-info)
