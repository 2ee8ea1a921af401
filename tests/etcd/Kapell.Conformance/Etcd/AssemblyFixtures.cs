using Kapell.Conformance.Etcd;
using Xunit;
using Xunit.Sdk;
using Xunit.v3;

// The tests share two stores. On a small machine, running them serially is faster and avoids failures under load.
[assembly: Parallelization(Mode = ParallelMode.None)]
[assembly: AssemblyFixture(typeof(StorePair))]
