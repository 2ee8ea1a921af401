using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client.Models;
using Kapell.Machinery;
using Microsoft.Extensions.DependencyInjection;

namespace Kapell.Client.Webhooks;

/// <summary>One registration of a validator or mutator.</summary>
/// <param name="stage"><see cref="Validate"/> or <see cref="Mutate"/>.</param>
internal abstract class AdmissionHook(string stage, Type model, Type logic, ModelJson json)
{
    public const string Validate = WebhookStages.Validate;
    public const string Mutate = WebhookStages.Mutate;

    public string Stage => stage;

    public Type Model => model;

    public Type Logic => logic;

    public ModelJson Json => json;

    public GroupVersionResource Resource { get; } = ModelJson.ResourceOf(model);

    /// <summary>The webhook's name and path. The hooks of one class share it, so that it stays the same between releases.</summary>
    public string Name => $"{stage}.{Resource.Version}.{Resource.GroupResource}";

    public virtual bool SeesDeletions => false;

    /// <param name="request">The request of an AdmissionReview. A mutator replaces its object.</param>
    /// <returns>The reason for refusing, or null.</returns>
    public abstract Task<string?> CallAsync(
        IServiceProvider scope, JsonObject request, List<string> warnings, CancellationToken cancellation);

    protected Admission<T> Read<T>(JsonObject request)
        where T : class => new()
        {
            Resource = json.Read<T>(KubeObject.From(request["object"] ?? request["oldObject"]!)),
            Old = ReadOld<T>(request["oldObject"]),
            User = request["userInfo"].Text("username"),
            Groups = [.. request["userInfo"].Texts("groups")],
            IsDryRun = request.Bool("dryRun"),
        };

    private T? ReadOld<T>(JsonNode? stored)
        where T : class
    {
        try
        {
            return stored is null ? null : json.Read<T>(KubeObject.From(stored));
        }
        catch (JsonException)
        {
            return null; // See Admission.Old.
        }
    }
}

internal sealed class ValidatorHook<T, TLogic>(ModelJson json) : AdmissionHook(Validate, typeof(T), typeof(TLogic), json)
    where T : class
    where TLogic : class, IKubeValidator<T>
{
    public override bool SeesDeletions => typeof(TLogic).IsAssignableTo(typeof(IKubeDeletionValidator<T>));

    public override async Task<string?> CallAsync(
        IServiceProvider scope, JsonObject request, List<string> warnings, CancellationToken cancellation)
    {
        TLogic logic = scope.GetRequiredService<TLogic>();
        Admission<T> admission = Read<T>(request);
        string? refusal = null;
        if (request.Text("operation") != "DELETE")
        {
            refusal = await logic.ValidateAsync(admission, cancellation).ConfigureAwait(false);
        }
        else if (logic is IKubeDeletionValidator<T> guard)
        {
            refusal = await guard.ValidateDeletionAsync(admission, cancellation).ConfigureAwait(false);
        }

        warnings.AddRange(admission.Warnings);
        return refusal;
    }
}

internal sealed class MutatorHook<T, TLogic>(ModelJson json) : AdmissionHook(Mutate, typeof(T), typeof(TLogic), json)
    where T : class
    where TLogic : class, IKubeMutator<T>
{
    public override async Task<string?> CallAsync(
        IServiceProvider scope, JsonObject request, List<string> warnings, CancellationToken cancellation)
    {
        Admission<T> admission = Read<T>(request);
        JsonObject before = Json.Write(admission.Resource);
        await scope.GetRequiredService<TLogic>().MutateAsync(admission, cancellation).ConfigureAwait(false);
        request["object"] = UnknownFields.Carry(request["object"], before, Json.Write(admission.Resource));
        warnings.AddRange(admission.Warnings);
        return null;
    }
}
