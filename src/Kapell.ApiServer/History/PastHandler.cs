using System.Globalization;
using System.Text;
using System.Text.Json;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.ApiServer.Verbs;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.History;

/// <summary>Serves get and list requests for a past point in time, from the history.</summary>
internal sealed class PastHandler(HistoryServer history)
{
    /// <exception cref="StatusException">405 for subresources and for verbs other than get and list.</exception>
    public async Task HandleAsync(HttpContext context, RequestInfo info, ResourceDefinition definition, PastMoment moment,
        CancellationToken cancellation)
    {
        Refuse(info);
        OutputFormat format = ItemWriter.Negotiate(context.Request, definition, isList: info.Verb == "list");
        ItemWriter writer = new(definition, format, context.Request.Query.First("includeObject"), moment.Time);
        IReadOnlyList<StoredObject> items = await ReadAsync(info, definition, moment, cancellation);
        if (info.Verb == "get")
        {
            StoredObject found = items.Count > 0 ? items[0]
                : throw new StatusException(Status.NotFound(definition.GroupResource, info.Name));
            await Responses.WriteAsync(context, StatusCodes.Status200OK, writer.One(found), format, cancellation);
            return;
        }

        ListOptions asked = ListOptions.Parse(context.Request.Query, watch: false);
        Selection selection = new(definition, definition.Namespaced ? info.Namespace : "", asked.Labels, asked.Fields);
        StoredObject[] wanted = [.. items.Where(selection.Matches).OrderBy(static i => i.Key, StringComparer.Ordinal)];
        await ListAnswer.SendAsync(context, writer, wanted, new ListMeta(wanted.Select(static i => i.Revision).DefaultIfEmpty().Max()),
            format,
            cancellation);
    }

    /// <summary>Throws 405 for resource requests other than a get or list without a subresource.</summary>
    public static void Refuse(RequestInfo info)
    {
        if (info.IsResourceRequest && (info.Verb is not ("get" or "list") || info.Subresource.Length > 0))
        {
            throw new StatusException(Status.MethodNotSupported(new GroupResource(info.Group, info.Resource),
                $"{info.Verb}{(info.Subresource.Length > 0 ? " " + info.Subresource : "")} in the past"));
        }
    }

    private async Task<IReadOnlyList<StoredObject>> ReadAsync(RequestInfo info, ResourceDefinition definition, PastMoment moment,
        CancellationToken cancellation)
    {
        string query = string.Create(CultureInfo.InvariantCulture, $"objects?at={moment.Time.ToUnixTimeMilliseconds()}")
            + $"&group={Uri.EscapeDataString(definition.Group)}&resource={Uri.EscapeDataString(definition.Plural)}"
            + $"&namespace={Uri.EscapeDataString(definition.Namespaced ? info.Namespace : "")}&name={Uri.EscapeDataString(info.Name)}";
        using HttpResponseMessage answer = await history.AskAsync(query, cancellation);
        if (answer.Headers.TryGetValues(HistoryServer.BeginHeader, out IEnumerable<string>? text)
            && DateTimeOffset.FromUnixTimeMilliseconds(long.Parse(text.First(), CultureInfo.InvariantCulture)) is { } begin
            && begin > moment.Time)
        {
            throw new StatusException(Status.Expired($"the history begins at {begin:yyyy-MM-dd HH:mm:ss}Z"));
        }

        List<StoredObject> items = [];
        using StreamReader lines = new(await answer.Content.ReadAsStreamAsync(cancellation));
        while (await lines.ReadLineAsync(cancellation) is { } line)
        {
            int space = line.IndexOf(' ', StringComparison.Ordinal);
            items.Add(Read(definition, long.Parse(line.AsSpan(0, space), CultureInfo.InvariantCulture),
                Encoding.UTF8.GetBytes(line[(space + 1)..])));
        }

        return items;
    }

    private static StoredObject Read(ResourceDefinition definition, long revision, byte[] json)
    {
        using JsonDocument document = JsonDocument.Parse(json, new JsonDocumentOptions { MaxDepth = JsonDepth.Inner });
        JsonElement metadata = document.RootElement.Get("metadata");
        string kept = document.RootElement.Text("apiVersion");
        return kept == definition.GroupVersionKind.ApiVersion
            ? StoredObject.Read(EtcdStorage.KeyOf(metadata.Text("namespace"), metadata.Text("name")), json, revision)
            : throw new StatusException(Status.NotAcceptable($"the history keeps {definition.Plural} as {kept}: ask for that version"));
    }
}
