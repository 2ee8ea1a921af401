using System.Globalization;

namespace Kapell.Etcd.Client;

/// <summary>
/// Sends the cluster id with calls to fallback endpoints, so that a member of another cluster refuses them. After a disaster recovery the
/// old and the new store share certificates and may both answer; a client must not mix their revisions or write to the wrong one.
/// </summary>
internal sealed class ClusterPin
{
    /// <summary>The header with the cluster id in hexadecimal. Kapell's store compares it with its own id; etcd ignores it.</summary>
    private const string Header = "kapell-cluster-id";
    private readonly TaskCompletionSource _asked = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile string? _id;

    public bool IsKnown => _id is not null;

    /// <param name="id">The cluster id, or 0 if the preferred endpoint did not answer, which keeps the previous id.</param>
    public void Set(ulong id)
    {
        _id = id == 0 ? _id : id.ToString("x", CultureInfo.InvariantCulture);
        _asked.TrySetResult();
    }

    /// <summary>Adds the header to each request. Requests wait for the first <see cref="Set"/>.</summary>
    public HttpMessageHandler Around(HttpMessageHandler inner) => new Handler(this, inner);

    private sealed class Handler(ClusterPin pin, HttpMessageHandler inner) : DelegatingHandler(inner)
    {
        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            await pin._asked.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
            if (pin._id is { } id)
            {
                request.Headers.Add(Header, id);
            }

            return await base.SendAsync(request, cancellationToken).ConfigureAwait(false);
        }
    }
}
