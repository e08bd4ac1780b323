//! The 28 test cases of MIT 6.5840's Raft labs 3A to 3D, under their original names. The times are
//! about a tenth of those in the labs. The limits on messages, bytes and log sizes are unchanged.

mod lab_3a;
mod lab_3b;
mod lab_3c;
mod lab_3d;
