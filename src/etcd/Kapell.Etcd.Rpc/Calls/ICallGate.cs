using Grpc.Core;
using Kapell.Transport.Http2;

namespace Kapell.Etcd.Rpc.Calls;

/// <summary>Admits or refuses calls before they reach their service.</summary>
internal interface ICallGate
{
    /// <summary>Returns the status to refuse the call with, or null to admit it.</summary>
    Status? Judge(GrpcMethod method, Http2Stream stream);

    /// <summary>Called after an admitted call has started.</summary>
    void Begun(GrpcMethod method, GrpcCall call, Http2Stream stream);
}
