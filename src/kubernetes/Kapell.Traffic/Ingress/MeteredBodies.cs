using System.IO.Pipelines;
using Kapell.Transport.Traffic;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Traffic.Ingress;

/// <summary>Puts a <see cref="Transfer"/> between the streams that YARP copies for one request.</summary>
internal sealed class MeteredBodies
{
    private readonly HttpContext _context;
    private readonly TrafficBudget.Lease _lease;

    /// <param name="lease">Includes the <see cref="RequestShape.ReservedBytes"/>.</param>
    public MeteredBodies(HttpContext context, RequestShape shape, TrafficBudget.Lease lease)
    {
        (_context, Shape, _lease) = (context, shape, lease);
        if (shape.HasBody)
        {
            Upload = NewUpload(isReserved: true);
            context.Request.Body = new MeteredStream(context.Request.Body, Upload);
        }
    }

    /// <summary>Null for a request without a body.</summary>
    public Transfer? Upload { get; }

    public RequestShape Shape { get; }

    public HttpMessageInvoker MeterRequest(HttpMessageInvoker client) =>
        Upload is null ? client : new HttpMessageInvoker(new UploadHandler(client, Upload));

    public void MeterResponse(HttpResponseMessage response)
    {
        if (_context.Response.ContentLength <= Transfer.SmallPiece && !Shape.IsUpgrade)
        {
            return; // Kestrel takes such a body without waiting.
        }

        Transfer download = new(_lease, isReserved: !Shape.IsUpgrade) { BorrowsWindow = Shape.IsGrpc };
        Transfer? upload = Shape.IsUpgrade ? NewUpload(isReserved: false) : null;
        response.Content = new MeteredContent(response.Content, download, upload);
        IFeatureCollection features = _context.Features;
        features.Set<IHttpResponseBodyFeature>(new ResponseBody(features.GetRequiredFeature<IHttpResponseBodyFeature>(), download));
        if (features.Get<IHttpUpgradeFeature>() is { IsUpgradableRequest: true } upgrade)
        {
            features.Set<IHttpUpgradeFeature>(new Upgrade(upgrade, upload, download));
        }
        else if (features.Get<IHttpExtendedConnectFeature>() is { IsExtendedConnect: true } connect)
        {
            features.Set<IHttpExtendedConnectFeature>(new ExtendedConnect(connect, upload, download));
        }
    }

    private Transfer NewUpload(bool isReserved) =>
        new(_lease, isReserved) { Consumed = _context.Features.Get<ConnectionMeter>()?.BeginBody(_context, _lease) };

    /// <summary>Replaces the request's content, which YARP allows no transformer to do.</summary>
    private sealed class UploadHandler(HttpMessageInvoker client, Transfer upload) : HttpMessageHandler
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            request.Content = new MeteredContent(request.Content!, download: null, upload);
            return client.SendAsync(request, cancellationToken);
        }
    }

    /// <remarks>Setting <see cref="HttpResponse.Body"/> instead would keep <see cref="CompleteAsync"/> from ending a gRPC call.</remarks>
    private sealed class ResponseBody(IHttpResponseBodyFeature inner, Transfer download) : IHttpResponseBodyFeature
    {
        public Stream Stream { get; } = new MeteredStream(inner.Stream, writes: download);

        public PipeWriter Writer => inner.Writer;

        public Task CompleteAsync() => inner.CompleteAsync();

        public void DisableBuffering() => inner.DisableBuffering();

        public Task StartAsync(CancellationToken cancellationToken = default) => inner.StartAsync(cancellationToken);

        public Task SendFileAsync(string path, long offset, long? count, CancellationToken cancellationToken = default) =>
            throw new NotSupportedException("the ingress serves no files");
    }

    private sealed class Upgrade(IHttpUpgradeFeature inner, Transfer? upload, Transfer download) : IHttpUpgradeFeature
    {
        public bool IsUpgradableRequest => true;

        public async Task<Stream> UpgradeAsync() => new MeteredStream(await inner.UpgradeAsync(), upload, download);
    }

    private sealed class ExtendedConnect(IHttpExtendedConnectFeature inner, Transfer? upload, Transfer download)
        : IHttpExtendedConnectFeature
    {
        public bool IsExtendedConnect => true;

        public string Protocol => inner.Protocol!;

        public async ValueTask<Stream> AcceptAsync() => new MeteredStream(await inner.AcceptAsync(), upload, download);
    }
}
