using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.Kinds;
using Kapell.Machinery;
using Kapell.Machinery.Views;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Verbs;

/// <summary>The HTTP handlers of the standard verbs, for any resource and its views.</summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers</remarks>
internal sealed class ResourceHandler(
    GenericRegistry registry, Deletion deletion, DamagedDeletion damaged, EtcdStorage storage, StoreMirror mirror, ListReader lists,
    WatchStream watches, Decoder decoder, PatchEngine patches, ServerOptions options, TimeProvider time, Func<double> random)
{
    public Task HandleAsync(HttpContext context, RequestInfo info, ResourceDefinition definition, SubresourceDefinition? sub,
        CancellationToken cancellation)
    {
        context.AddWarnings(definition.Deprecation is { } deprecation ? [deprecation] : []);
        return info.Verb switch
        {
            "get" => GetAsync(context, Request(context, info, definition, sub, "GetOptions", cancellation)),
            "list" => ListAsync(context, info, definition, cancellation),
            "watch" => WatchAsync(context, info, definition, cancellation),
            "create" => CreateAsync(context, Request(context, info, definition, sub, "CreateOptions", cancellation)),
            "update" => UpdateAsync(context, Request(context, info, definition, sub, "UpdateOptions", cancellation)),
            "patch" => PatchAsync(context, Request(context, info, definition, sub, "PatchOptions", cancellation)),
            "delete" => DeleteAsync(context, info, definition, cancellation),
            "deletecollection" => DeleteCollectionAsync(context, info, definition, cancellation),
            _ => throw new StatusException(Status.MethodNotSupported(definition.GroupResource, info.Verb)),
        };
    }

    private async Task GetAsync(HttpContext context, VerbRequest request)
    {
        ItemWriter writer = Writer(context, request.Definition, out OutputFormat format);
        string version = context.Request.Query.First("resourceVersion");
        storage.Renewals?.NoteRead(request.Definition, request.Namespace, request.Name);
        StoredObject? found = null;
        if (version.Length > 0)
        {
            ListOptions read = context.Request.Query.Count == 1 ? new() { ResourceVersion = version }
                : ListOptions.Parse(context.Request.Query, watch: false);
            if (read.Revision is > 0)
            {
                await lists.EnsureReachedAsync(request.Definition, read.Revision.Value, request.Cancel);
            }
            else
            {
                await lists.SeeOwnWritesAsync(request.Definition, request.Cancel);
            }

            found = !mirror.Of(request.Definition).IsReady ? null
                : mirror.For(request.Definition).Get(EtcdStorage.KeyOf(request.Namespace, request.Name));
        }

        found ??= await storage.GetAsync(request.Definition, request.Namespace, request.Name, request.Cancel);
        if (found is null)
        {
            throw new StatusException(Status.NotFound(request.Definition.GroupResource, request.Name));
        }

        StoredObject view = found.ViewFor(request.Definition);
        ReadOnlyMemory<byte> body = request.Subresource?.View is { } show ? JsonBytes.Of(show(view.ToNode())) : writer.One(view);
        await Responses.WriteAsync(context, 200, body, format, request.Cancel);
    }

    private async Task ListAsync(HttpContext context, RequestInfo info, ResourceDefinition definition, CancellationToken cancellation)
    {
        ItemWriter writer = Writer(context, definition, out OutputFormat format, isList: true);
        ListOptions asked = ListOptions.Parse(context.Request.Query, watch: false);
        Selection selection = new(definition, NamespaceOf(info, definition), asked.Labels, asked.Fields);
        (IReadOnlyList<StoredObject> items, ListMeta meta) = await lists.ListAsync(selection, asked, cancellation);
        context.AddWarnings(Unreadable(selection));
        await ListAnswer.SendAsync(context, writer, items, meta, format, cancellation);
    }

    /// <summary>Warnings about the objects that a list leaves out. Refusing the list would stop every informer of the resource.</summary>
    private string[] Unreadable(Selection selection) => mirror.For(selection.Definition).Unreadable is { IsEmpty: false } all
        ? [.. all.Where(u => selection.Namespace.Length == 0 || u.Key.StartsWith(selection.Namespace + "/", StringComparison.Ordinal))
            .Where(u => selection.Name is not { } name || u.Key.Split('/')[^1] == name)
            .Select(u => $"{selection.Definition.Plural} \"{u.Key}\" cannot be read, and is missing or outdated in this list: {u.Value}")]
        : [];

    private async Task WatchAsync(HttpContext context, RequestInfo info, ResourceDefinition definition, CancellationToken cancellation)
    {
        ItemWriter writer = Writer(context, definition, out _);
        ListOptions asked = ListOptions.Parse(context.Request.Query, watch: true);
        FieldSelector fields = !info.NameInPath ? asked.Fields
            : FieldSelector.Parse(new FieldRequirement("metadata.name", info.Name, Negated: false).ToString());
        Selection selection = new(definition, NamespaceOf(info, definition), asked.Labels, fields);
        // The default timeout has jitter, so that watches opened together do not all reconnect together.
        TimeSpan lifetime = asked.TimeoutSeconds is > 0
            ? TimeSpan.FromSeconds(Math.Min(asked.TimeoutSeconds.Value, 86400))
            : Client.Waits.ForTimer(options.MinRequestTimeout * (1 + random()));
        context.AddWarnings(Unreadable(selection));
        await watches.ServeAsync(context, selection, asked, writer, lifetime, cancellation);
    }

    private async Task CreateAsync(HttpContext context, VerbRequest request)
    {
        ItemWriter writer = Writer(context, request.Definition, out OutputFormat format);
        byte[] json = await ReadJsonAsync(context, request);
        ResourceDefinition definition = request.Definition;
        IndexedObject obj = decoder.Object(json, definition, request);
        definition.SetDefaults?.Invoke(obj);
        StoredObject created = await registry.CreateAsync(request, obj);
        await AnswerAsync(context, request, 201, writer.One(created), format);
    }

    private async Task UpdateAsync(HttpContext context, VerbRequest request)
    {
        ItemWriter writer = Writer(context, request.Definition, out OutputFormat format);
        byte[] json = await ReadJsonAsync(context, request);
        ResourceDefinition definition = request.Definition;
        SubresourceDefinition? sub = request.Subresource;
        IndexedObject Decode() => sub?.View is null
            ? decoder.Object(json, definition, request)
            : decoder.Object(json, sub.Kind, decoder.SchemaOf(sub.Kind), request);
        IndexedObject? unused = Decode();
        (StoredObject updated, bool created) = await registry.UpdateAsync(request, definition.CreateOnUpdate && sub is null, current =>
        {
            (IndexedObject body, unused) = (unused ?? Decode(), null); // each attempt changes its body
            if (sub?.Merge is { } merge && current is not null)
            {
                CheckViewName(request, body);
                IndexedObject parent = current.Copy();
                merge(parent.EditTree(), body.EditTree());
                return parent;
            }

            definition.SetDefaults?.Invoke(body);
            return body;
        });
        await AnswerAsync(context, request, created ? 201 : 200, Shown(request, updated, writer), format);
    }

    private async Task PatchAsync(HttpContext context, VerbRequest request)
    {
        ItemWriter writer = Writer(context, request.Definition, out OutputFormat format);
        PatchType type = Patching.TypeOf(RequestBodies.MediaType(context.Request));
        byte[] body = await RequestBodies.ReadAsync(context.Request, request.Cancel);
        bool force = context.Request.Query.Flag("force");
        if (type != PatchType.Apply && context.Request.Query.ContainsKey("force"))
        {
            throw new StatusException(Status.Invalid(new GroupKind("meta.k8s.io", "PatchOptions"), "",
                [FieldError.Forbidden(FieldPath.New("force"), "may not be specified for non-apply patch")]));
        }

        if (type == PatchType.Apply && context.Request.Query.First("fieldManager").Length == 0)
        {
            throw new StatusException(Status.Invalid(new GroupKind("meta.k8s.io", "PatchOptions"), "",
                [FieldError.Required(FieldPath.New("fieldManager"), "is required for apply patch")]));
        }

        Patch patch = patches.Prepare(request, type, body, force);
        (StoredObject updated, bool created) = await registry.UpdateAsync(
            request, createIfAbsent: type == PatchType.Apply && request.Subresource is null,
            current => patches.Produce(request, patch, current));
        await AnswerAsync(context, request, created ? 201 : 200, Shown(request, updated, writer), format);
    }

    private async Task DeleteAsync(HttpContext context, RequestInfo info, ResourceDefinition definition, CancellationToken cancellation)
    {
        ItemWriter writer = Writer(context, definition, out OutputFormat format);
        byte[] json = await DeleteBodyAsync(context, cancellation);
        (DeleteOptions asked, bool dryRun) = QueryOptions.Delete(json, context.Request.Query);
        VerbRequest request = Request(context, info, definition, null, "DeleteOptions", cancellation, dryRun);
        Deletion.Outcome outcome;
        try
        {
            outcome = await deletion.DeleteAsync(request, asked);
        }
        catch (StatusException e) when (DamagedDeletion.Applies(e, asked))
        {
            await damaged.DeleteAsync(request);
            await AnswerAsync(context, request, 200, JsonBytes.Of(DeletedStatus(definition, request.Name, uid: "")), format);
            return;
        }

        bool accepted = !outcome.Removed && asked.OrphanDependents == false;
        ReadOnlyMemory<byte> body = outcome.Removed && !definition.ReturnDeletedObject
            ? JsonBytes.Of(DeletedStatus(definition, outcome.Object.Name, outcome.Object.Outline.Text("metadata"u8, "uid"u8)))
            : writer.One(outcome.Object);
        await AnswerAsync(context, request, accepted ? 202 : 200, body, format);
    }

    private async Task DeleteCollectionAsync(HttpContext context, RequestInfo info, ResourceDefinition definition,
        CancellationToken cancellation)
    {
        ItemWriter writer = Writer(context, definition, out OutputFormat format, isList: true);
        byte[] json = await DeleteBodyAsync(context, cancellation);
        (DeleteOptions how, bool dryRun) = QueryOptions.Delete(json, context.Request.Query);
        ListOptions asked = ListOptions.Parse(context.Request.Query, watch: false);
        Selection selection = new(definition, NamespaceOf(info, definition), asked.Labels, asked.Fields);
        (IReadOnlyList<StoredObject> items, ListMeta meta) = await lists.ListAsync(selection, asked, cancellation);

        // Cold objects may not fit into memory together. The answer is then a Status, which is what OpenAPI promises.
        List<StoredObject>? deleted = items.Any(static item => item.Cold is not null) ? null : [];
        List<string> warnings = [];
        foreach (StoredObject item in items)
        {
            VerbRequest one = new()
            {
                Definition = definition, Namespace = item.Namespace, Name = item.Name, User = context.Caller(), DryRun = dryRun,
                Now = time.GetUtcNow(), Cancel = cancellation, AuditAnnotations = context.AuditAnnotations(), UrlLacksName = true,
            };
            try
            {
                StoredObject last = (await deletion.DeleteAsync(one, how)).Object;
                deleted?.Add(last);
                warnings.AddRange(one.Warnings.Except(warnings));
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                // Objects that were deleted concurrently are left out of the response.
                continue;
            }
        }

        context.AddWarnings(warnings);
        if (deleted is null)
        {
            JsonObject done = new() { ["kind"] = "Status", ["apiVersion"] = "v1", ["metadata"] = new JsonObject(), ["status"] = "Success" };
            await Responses.WriteAsync(context, 200, JsonBytes.Of(done), format, cancellation);
            return;
        }

        await ListAnswer.SendAsync(context, writer, deleted, new ListMeta(meta.Revision), format, cancellation);
    }

    private static async Task<byte[]> ReadJsonAsync(HttpContext context, VerbRequest request)
    {
        byte[] json = RequestBodies.ToJson(await RequestBodies.ReadAsync(context.Request, request.Cancel),
            RequestBodies.MediaType(context.Request), out List<string> repeated);
        request.RepeatedKeys = repeated;
        return json;
    }

    private static async Task<byte[]> DeleteBodyAsync(HttpContext context, CancellationToken cancellation)
    {
        byte[] body = await RequestBodies.ReadAsync(context.Request, cancellation);
        return body.Length == 0 ? body : RequestBodies.ToJson(body, RequestBodies.MediaType(context.Request));
    }

    /// <summary>The Status response of a completed delete. kubectl uses its UID to wait for the deletion.</summary>
    private static JsonObject DeletedStatus(ResourceDefinition definition, string name, string uid)
    {
        Status status = new()
        {
            Code = 200, Reason = "", Message = "", Name = name, Group = definition.Group, Kind = definition.Plural, Uid = uid,
        };
        JsonObject json = status.ToJson();
        json.Remove("code");
        return json;
    }

    private ReadOnlyMemory<byte> Shown(VerbRequest request, StoredObject updated, ItemWriter writer) =>
        request.Subresource?.View is { } show ? JsonBytes.Of(show(updated.ToNode())) : writer.One(updated);

    private static void CheckViewName(VerbRequest request, IndexedObject view)
    {
        string name = view.Metadata.Name;
        if (name != request.Name)
        {
            throw new StatusException(Status.BadRequest(name.Length == 0
                ? $"the name of the object ({request.Name} based on URL) was undeterminable: name must be provided"
                : $"the name of the object ({name}) does not match the name on the URL ({request.Name})"));
        }
    }

    private static async Task AnswerAsync(HttpContext context, VerbRequest request, int code, ReadOnlyMemory<byte> body,
        OutputFormat format)
    {
        context.AddWarnings(request.Warnings);
        await Responses.WriteAsync(context, code, body, format, request.Cancel);
    }

    private ItemWriter Writer(HttpContext context, ResourceDefinition definition, out OutputFormat format, bool isList = false)
    {
        format = ItemWriter.Negotiate(context.Request, definition, isList);
        string include = context.Request.Query.First("includeObject");
        return new ItemWriter(definition, format, include, time.GetUtcNow);
    }

    private VerbRequest Request(
        HttpContext context, RequestInfo info, ResourceDefinition definition, SubresourceDefinition? sub, string kind,
        CancellationToken cancellation,
        bool? dryRun = null) => new()
        {
            Definition = definition, Subresource = sub, Namespace = NamespaceOf(info, definition), Name = info.Name,
            User = context.Caller(), IsPatch = info.Verb == "patch",
            DryRun = dryRun ?? QueryOptions.DryRun(context.Request.Query["dryRun"], kind),
            Validation = kind is "CreateOptions" or "UpdateOptions" or "PatchOptions"
                ? QueryOptions.Validation(context.Request.Query, kind) : FieldValidation.Ignore,
            FieldManager = QueryOptions.FieldManager(context.Request, kind), Now = time.GetUtcNow(), Cancel = cancellation,
            AuditAnnotations = context.AuditAnnotations(), UrlLacksName = info.Verb == "create", Options = OptionsOf(context.Request.Query),
        };

    private static JsonObject? OptionsOf(IQueryCollection query)
    {
        JsonObject? given = null;
        foreach (string name in (ReadOnlySpan<string>)["fieldManager", "fieldValidation"])
        {
            if (query.First(name) is { Length: > 0 } value)
            {
                (given ??= [])[name] = value;
            }
        }

        return given;
    }

    private static string NamespaceOf(RequestInfo info, ResourceDefinition definition) => definition.Namespaced ? info.Namespace : "";
}
