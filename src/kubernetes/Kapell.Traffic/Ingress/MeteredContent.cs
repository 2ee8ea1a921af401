using System.Net;
using Kapell.Transport.Traffic;

namespace Kapell.Traffic.Ingress;

/// <summary>A backend's response body, or its upgraded connection, as a <see cref="MeteredStream"/>.</summary>
internal sealed class MeteredContent : HttpContent
{
    private readonly HttpContent _content;
    private readonly TrafficBudget.Lease _lease;

    public MeteredContent(HttpContent content, TrafficBudget.Lease lease)
    {
        (_content, _lease) = (content, lease);
        Headers.ContentLength = content.Headers.ContentLength; // YARP has copied the other headers already.
    }

    protected override async Task<Stream> CreateContentReadStreamAsync() => new MeteredStream(await _content.ReadAsStreamAsync(), _lease);

    protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
        throw new NotSupportedException("read the content as a stream");

    protected override bool TryComputeLength(out long length)
    {
        length = 0;
        return false;
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            _content.Dispose();
        }

        base.Dispose(disposing);
    }
}
