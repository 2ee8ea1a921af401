using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.ApiServer.Admission;

/// <summary>Rate-limits the writing of Events, so that one source cannot flood the store.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/eventratelimit</remarks>
internal sealed class EventRateLimit : IAdmission
{
    public const string Name = "EventRateLimit";
    private const int KeysDefault = 4096;
    private static readonly string[] Types = ["Server", "Namespace", "User", "SourceAndObject"];

    private static readonly SettingsShape Shape =
        SettingsShape.Of("{apiVersion: string, kind: string, limits: [{type: string, qps: int, burst: int, cacheSize: int}]}");

    private readonly (string Type, RateByKey Rate)[] _limits;

    /// <param name="settings">A Configuration of eventratelimit.admission.k8s.io.</param>
    /// <param name="time">The clock that refills the token buckets.</param>
    /// <exception cref="FormatException">The limits are missing or invalid.</exception>
    public EventRateLimit(SettingsDocument? settings, TimeProvider time)
    {
        settings = settings?.OfKind("Configuration", "eventratelimit.admission.k8s.io/v1alpha1")
            ?? SettingsDocument.Of($"settings of the admission plugin {Name}", []);
        JsonObject[] limits = [.. settings.Read(Shape).Items("limits")];
        settings.Demand(Faults(limits));
        _limits =
        [
            .. limits.Select(l => (l.Text("type"), new RateByKey(
                (int)l.Long("qps"), (int)l.Long("burst"), l.Long("cacheSize") is > 0 and var keys ? (int)keys : KeysDefault, time))),
        ];
    }

    public bool Handles(AdmissionRequest request) =>
        request.Operation is AdmissionOperation.Create or AdmissionOperation.Update && !request.DryRun && request.New is not null
        && (AdmissionErrors.Is(request, "", "events") || AdmissionErrors.Is(request, "events.k8s.io", "events"));

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        List<string> reached = [];
        foreach ((string type, RateByKey rate) in _limits)
        {
            string key = KeyOf(type, request);
            if (!rate.TryTake(key))
            {
                reached.Add($"limit reached on type {type} for key {key}");
            }
        }

        return reached.Count == 0 ? ValueTask.CompletedTask
            : throw new StatusException(
                Status.TooManyRequests("Too many requests: " + (reached.Count == 1 ? reached[0] : $"[{string.Join(", ", reached)}]"), 0));
    }

    private static string KeyOf(string type, AdmissionRequest request)
    {
        bool newer = request.Definition.Group.Length > 0;
        JsonObject? source = request.Object.Object(newer ? "deprecatedSource" : "source"),
            about = request.Object.Object(newer ? "regarding" : "involvedObject");
        return type switch
        {
            "Namespace" => request.Namespace,
            "User" => request.User.Name,
            "SourceAndObject" => source.Text("component") + source.Text("host") + about.Text("kind") + about.Text("namespace")
                + about.Text("name") + about.Text("uid")
                + about.Text("apiVersion"),
            _ => "",
        };
    }

    private static IEnumerable<FieldError> Faults(JsonObject[] limits)
    {
        FieldPath path = FieldPath.New("limits");
        if (limits.Length == 0)
        {
            yield return FieldError.Invalid(path, "", "must not be empty");
        }

        for (int i = 0; i < limits.Length; i++)
        {
            if (!Types.Contains(limits[i].Text("type")))
            {
                yield return FieldError.NotSupported(path.Index(i).Child("type"), limits[i].Text("type"), Types);
            }

            foreach (string field in (string[])["burst", "qps"])
            {
                if (limits[i].Long(field) is <= 0 or > int.MaxValue)
                {
                    yield return FieldError.Invalid(path.Index(i).Child(field), limits[i].Long(field), "must be positive");
                }
            }

            if (limits[i].Long("cacheSize") is < 0 or > int.MaxValue)
            {
                yield return FieldError.Invalid(path.Index(i).Child("cacheSize"), limits[i].Long("cacheSize"), "must not be negative");
            }
        }
    }
}
