using Google.Protobuf;
using Kapell.Etcd.Protocol;

namespace Kapell.Sim.Checks;

/// <summary>Requests that both the simulated and the real clients send.</summary>
internal static class StoreRequests
{
    /// <summary>Builds a compare-and-swap: put if the key has the expected value (null: does not exist), otherwise read the key.</summary>
    public static TxnRequest Replace(string key, string? expected, string value)
    {
        ByteString name = ByteString.CopyFromUtf8(key);
        Compare compare = new() { Key = name, Result = Compare.Types.CompareResult.Equal };
        if (expected is null)
        {
            (compare.Target, compare.CreateRevision) = (Compare.Types.CompareTarget.Create, 0);
        }
        else
        {
            (compare.Target, compare.Value) = (Compare.Types.CompareTarget.Value, ByteString.CopyFromUtf8(expected));
        }

        TxnRequest request = new() { Compare = { compare } };
        request.Success.Add(new RequestOp { RequestPut = new PutRequest { Key = name, Value = ByteString.CopyFromUtf8(value) } });
        request.Failure.Add(new RequestOp { RequestRange = new RangeRequest { Key = name } });
        return request;
    }
}
