using System.Globalization;
using Grpc.Core;
using Kapell.Base;

namespace Kapell.Etcd.Client;

/// <summary>The failed attempts of one call, for an error message that names each endpoint and its cause.</summary>
internal sealed class FailedAttempts
{
    private readonly Dictionary<string, string> _causes = [];
    private int _count;

    /// <summary>Records an attempt, and returns the exception for the call so far. An error that the store sent keeps its text.</summary>
    public EtcdException Add(string endpoint, EtcdException failure, TimeSpan elapsed)
    {
        _count++;
        Status status = (failure.InnerException as RpcException)?.Status ?? default;
        if (failure.Kind == EtcdErrorKind.Timeout && status.StatusCode == StatusCode.Cancelled)
        {
            // The call's deadline can end an attempt early; the cause of the attempt before it says more.
            _causes.TryAdd(endpoint, "no answer (context deadline exceeded)");
        }
        else if (status.DebugException is { } transport)
        {
            _causes[endpoint] = transport.GetBaseException().Message.TrimEnd('.');
        }
        else
        {
            _causes[endpoint] = failure.Message;
            return failure;
        }

        string message = string.Create(CultureInfo.InvariantCulture,
            $"the call to etcd failed after {CountedNoun.Of(_count, "attempt")} in {elapsed.TotalSeconds:0.0} s: ")
            + string.Join("; ", _causes.Select(static c => $"{c.Key}: {c.Value}"));
        return new EtcdException(failure.Kind, message, failure.InnerException) { NothingSent = failure.NothingSent };
    }
}
