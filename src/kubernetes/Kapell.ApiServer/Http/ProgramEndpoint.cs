using System.Globalization;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>
/// Serves program binaries to the cluster's machines for upgrades: <c>/kapell/programs/SHA256?from=OFFSET</c> returns the next chunk of the
/// file, or an empty body at its end. Chunks keep a slow download within the request timeout.
/// </summary>
internal sealed class ProgramEndpoint(string folder) : IPathEndpoint
{
    public const string Prefix = "/kapell/programs/";
    private const int PieceBytes = 4 << 20;

    public string Path => Prefix;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        string digest = info.Path[Prefix.Length..];
        string file = System.IO.Path.Combine(folder, digest);
        if (digest.Length != 64 || !digest.All(char.IsAsciiHexDigitLower) || !File.Exists(file))
        {
            throw new StatusException(Status.NotFound(new GroupResource("", "programs"), digest));
        }

        string? offset = context.Request.Query["from"].FirstOrDefault();
        _ = long.TryParse(offset, NumberStyles.None, CultureInfo.InvariantCulture, out long from);
        using FileStream program = File.OpenRead(file);
        program.Position = Math.Clamp(from, 0, program.Length);
        byte[] piece = new byte[(int)Math.Min(PieceBytes, program.Length - program.Position)];
        await program.ReadExactlyAsync(piece, cancellation);
        context.Response.ContentType = "application/octet-stream";
        context.Response.ContentLength = piece.Length;
        await context.Response.BodyWriter.WriteAsync(piece, cancellation);
    }
}
