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
internal sealed class PastHandler(HistoryServer history, HistoryAccess access, HistoryAudit audit)
{
    /// <exception cref="StatusException">
    /// 403 without the permission to list, 405 for subresources and other verbs, 410 for a time that the history does not know.
    /// </exception>
    public async Task HandleAsync(HttpContext context, RequestInfo info, ResourceDefinition definition, PastMoment moment,
        CancellationToken cancellation)
    {
        Refuse(info);
        audit.Note(context, info, context.Caller());
        OutputFormat format = ItemWriter.Negotiate(context.Request, definition, isList: info.Verb == "list");
        ItemWriter writer = new(definition, format, context.Request.Query.First("includeObject"), () => moment.Time);
        IReadOnlyList<StoredObject> items = await ReadAsync(context, info, definition, moment, cancellation);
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

    /// <summary>Throws 405 for resource requests other than a get or list of stored objects.</summary>
    public static void Refuse(RequestInfo info)
    {
        bool isComputed = info is { Group: "metrics.k8s.io" } or { Group: "", Resource: "componentstatuses" };
        if (info.IsResourceRequest && (info.Verb is not ("get" or "list") || info.Subresource.Length > 0 || isComputed))
        {
            throw new StatusException(Status.MethodNotSupported(new GroupResource(info.Group, info.Resource),
                $"{info.Verb}{(info.Subresource.Length > 0 ? " " + info.Subresource : "")} in the past"));
        }
    }

    private async Task<IReadOnlyList<StoredObject>> ReadAsync(HttpContext context, RequestInfo info, ResourceDefinition definition,
        PastMoment moment, CancellationToken cancellation)
    {
        UserInfo user = context.Caller();
        HistoryCollection collection = new(definition.Group, definition.Plural, definition.Namespaced ? info.Namespace : "");
        if (!await access.MayListAsync(user, collection, cancellation))
        {
            context.AuditAnnotations()["authorization.k8s.io/decision"] = "forbid";
            throw new StatusException(Status.Forbidden(definition.GroupResource, info.Name,
                $"User \"{user.Name}\" cannot read the past of resource \"{definition.Plural}\" without the permission to list it"));
        }

        string query = string.Create(CultureInfo.InvariantCulture, $"objects?at={moment.Time.ToUnixTimeMilliseconds()}")
            + $"&group={Uri.EscapeDataString(definition.Group)}&resource={Uri.EscapeDataString(definition.Plural)}"
            + $"&namespace={Uri.EscapeDataString(collection.Namespace)}&name={Uri.EscapeDataString(info.Name)}";
        using HttpResponseMessage answer = await history.SearchAsync(user, query,
            () => access.DecideAsync(user, [collection], cancellation), cancellation);
        if (HistoryServer.BeginOf(answer) is var begin && !(begin <= moment.Time))
        {
            throw new StatusException(Status.Expired(HistoryServer.TextOf(begin)));
        }

        IReadOnlyList<(string Cause, string Text)> gaps = HistoryServer.GapsOf(answer);

        // An undated gap begins at the last record of a release that left no sign of life, so most of it may be a quiet time.
        if (gaps.FirstOrDefault(static g => g.Cause is not ("partial" or "undated")).Text is { } gap)
        {
            throw new StatusException(Status.Expired(gap));
        }

        context.AddWarnings([.. gaps.Select(static g => g.Text), .. access.Hides(definition.Group, definition.Plural)
            ? (string[])[$"the history does not record the values of {definition.Plural}, nor most labels and annotations"] : []]);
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
