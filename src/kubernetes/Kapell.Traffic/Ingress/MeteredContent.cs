using System.Net;
using System.Net.Http.Headers;
using Kapell.Transport.Traffic;

namespace Kapell.Traffic.Ingress;

/// <summary>A body on the backend's side, or its upgraded connection, as a <see cref="MeteredStream"/>.</summary>
internal sealed class MeteredContent : HttpContent
{
    private readonly HttpContent _content;
    private readonly Transfer? _download, _upload;

    public MeteredContent(HttpContent content, Transfer? download, Transfer? upload)
    {
        (_content, _download, _upload) = (content, download, upload);
        foreach ((string name, HeaderStringValues values) in content.Headers.NonValidated)
        {
            Headers.TryAddWithoutValidation(name, values);
        }
    }

    protected override async Task<Stream> CreateContentReadStreamAsync() =>
        new MeteredStream(await _content.ReadAsStreamAsync(), _download, _upload);

    protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
        SerializeToStreamAsync(stream, context, CancellationToken.None);

    protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context, CancellationToken cancellationToken) =>
        _content.CopyToAsync(new MeteredStream(stream, writes: _upload), context, cancellationToken);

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
