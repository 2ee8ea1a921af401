using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Cel;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.ApiServer.Authorization;

/// <summary>One authorizer of an AuthorizationConfiguration; only those of type Webhook have settings.</summary>
internal sealed record AuthorizerSettings(string Type, WebhookRuleSettings? Webhook);

/// <summary>Parses and validates an AuthorizationConfiguration.</summary>
/// <remarks>Kubernetes: apiserver/pkg/apis/apiserver/validation</remarks>
/// <param name="connect">Creates a webhook client from the path of a kubeconfig.</param>
internal sealed class AuthorizationFile(Func<string, RemoteServer> connect)
{
    public const string Webhook = "Webhook";
    private const int ConditionsMax = 64;
    private static readonly string[] Types = ["AlwaysAllow", "AlwaysDeny", "Node", "RBAC", Webhook];
    private static readonly TimeSpan TimeoutMax = TimeSpan.FromSeconds(30);
    private static readonly Dictionary<string, CelDeclaration> Known = new(
        StringComparer.Ordinal) { ["request"] = new(AccessReviewSpec.Schema) };

    private static readonly SettingsShape Shape = SettingsShape.Of("""
        apiVersion: string
        kind: string
        authorizers:
        - type: string
          name: string
          webhook: {timeout: string, authorizedTTL: string, cacheAuthorizedRequests: bool, unauthorizedTTL: string,
            cacheUnauthorizedRequests: bool, subjectAccessReviewVersion: string, matchConditionSubjectAccessReviewVersion: string,
            failurePolicy: string, connectionInfo: {type: string, kubeConfigFile: string}, matchConditions: [{expression: string}]}
        """);

    private readonly List<FieldError> _errors = [];

    /// <param name="path">The file, for messages.</param>
    /// <param name="content">YAML or JSON.</param>
    /// <exception cref="FormatException">The configuration is invalid; the message lists every invalid field.</exception>
    public IReadOnlyList<AuthorizerSettings> Parse(string path, ReadOnlySpan<byte> content)
    {
        SettingsDocument document = ConfigurationFile.Parse(path, content, "AuthorizationConfiguration");
        JsonObject file = document.Read(Shape);
        _errors.Clear();
        List<AuthorizerSettings> all = [];
        HashSet<string> names = new(StringComparer.Ordinal), types = new(StringComparer.Ordinal);
        foreach ((FieldPath at, JsonObject json) in file.ItemsAt(FieldPath.Root, "authorizers"))
        {
            string type = json.Text("type"), name = json.Text("name");
            if (!Types.Contains(type))
            {
                _errors.Add(type.Length == 0 ? FieldError.Required(at.Child("type"), "")
                    : FieldError.NotSupported(at.Child("type"), type, Types));
                continue;
            }

            if (!types.Add(type) && type != Webhook)
            {
                _errors.Add(FieldError.Duplicate(at.Child("type"), type));
            }

            if (Names.IsDns1123Subdomain(name) is { Count: > 0 } faults)
            {
                _errors.Add(name.Length == 0 ? FieldError.Required(at.Child("name"), "")
                    : FieldError.Invalid(at.Child("name"), name, "authorizer name is invalid: " + string.Join(", ", faults)));
            }
            else if (!names.Add(name))
            {
                _errors.Add(FieldError.Duplicate(at.Child("name"), name));
            }

            if ((type == Webhook) != (json["webhook"] is JsonObject))
            {
                _errors.Add(type == Webhook ? FieldError.Required(at.Child("webhook"), "required when type=Webhook")
                    : FieldError.InvalidWithoutValue(at.Child("webhook"), "may only be specified when type=Webhook"));
            }

            all.Add(new AuthorizerSettings(type, json.Object("webhook") is { } webhook ? Read(at.Child("webhook"), webhook, name) : null));
        }

        if (all.Count == 0 && _errors.Count == 0)
        {
            _errors.Add(FieldError.Required(FieldPath.New("authorizers"), "at least one authorization mode must be defined"));
        }

        document.Demand(_errors);
        return all;
    }

    private WebhookRuleSettings? Read(FieldPath at, JsonObject json, string name)
    {
        TimeSpan timeout = Duration(at.Child("timeout"), json.Text("timeout"), null);
        if (timeout > TimeoutMax)
        {
            _errors.Add(FieldError.Invalid(at.Child("timeout"), json.Text("timeout"), "must be > 0s and <= 30s"));
        }

        TimeSpan yes = Duration(at.Child("authorizedTTL"), json.Text("authorizedTTL"), TimeSpan.FromMinutes(5));
        TimeSpan no = Duration(at.Child("unauthorizedTTL"), json.Text("unauthorizedTTL"), TimeSpan.FromSeconds(30));
        string version = OneOf(at, json, "subjectAccessReviewVersion", "v1", "v1beta1");
        string policy = OneOf(at, json, "failurePolicy", "NoOpinion", "Deny");
        List<CelProgram> conditions = Conditions(at, json);
        if (conditions.Count > 0 || json.Has("matchConditionSubjectAccessReviewVersion"))
        {
            OneOf(at, json, "matchConditionSubjectAccessReviewVersion", "v1");
        }

        return Connect(at.Child("connectionInfo"), json.Object("connectionInfo")) is not { } server ? null : new WebhookRuleSettings(
            server,
            new WebhookOptions(
                "", version, json.Bool("cacheAuthorizedRequests", absent: true) ? yes : TimeSpan.Zero,
                json.Bool("cacheUnauthorizedRequests", absent: true) ? no : TimeSpan.Zero),
            timeout)
        {
            Name = name, IsFailureNo = policy == "Deny", Conditions = conditions,
        };
    }

    private List<CelProgram> Conditions(FieldPath at, JsonObject json)
    {
        List<CelProgram> conditions = [];
        List<(FieldPath At, JsonObject Item)> items = json.ItemsAt(at, "matchConditions");
        if (items.Count > ConditionsMax)
        {
            _errors.Add(FieldError.TooMany(at.Child("matchConditions"), items.Count, ConditionsMax));
            return conditions;
        }

        foreach ((FieldPath place, JsonObject condition) in items)
        {
            string text = condition.Text("expression");
            FieldPath expression = place.Child("expression");
            if (text.Trim().Length == 0 || conditions.Exists(c => c.Text == text))
            {
                _errors.Add(text.Trim().Length == 0 ? FieldError.Required(expression, "") : FieldError.Duplicate(expression, text));
                continue;
            }

            try
            {
                CelProgram program = CelProgram.Compile(text, Known);
                conditions.Add(program);
                if (program.Kind is not ("" or "bool"))
                {
                    _errors.Add(FieldError.Invalid(expression, text, $"must evaluate to bool but got {program.Kind}"));
                }
            }
            catch (CelException e)
            {
                _errors.Add(FieldError.Invalid(expression, text, "compilation failed: " + e.Message));
            }
        }

        return conditions;
    }

    private RemoteServer? Connect(FieldPath at, JsonObject? json)
    {
        string type = OneOf(at, json, "type", "KubeConfigFile"), file = json.Text("kubeConfigFile");
        if (type.Length == 0)
        {
            return null;
        }

        if (!Path.IsPathRooted(file))
        {
            _errors.Add(file.Length == 0 ? FieldError.Required(at.Child("kubeConfigFile"), "")
                : FieldError.Invalid(at.Child("kubeConfigFile"), file, "must be an absolute path"));
            return null;
        }

        try
        {
            return connect(file);
        }
        catch (FormatException e)
        {
            _errors.Add(FieldError.Invalid(at.Child("kubeConfigFile"), file, e.Message));
            return null;
        }
    }

    private string OneOf(FieldPath at, JsonObject? json, string field, params string[] known)
    {
        string text = json.Text(field);
        if (known.Contains(text))
        {
            return text;
        }

        _errors.Add(text.Length == 0 ? FieldError.Required(at.Child(field), "supported values: " + string.Join(", ", known))
            : FieldError.NotSupported(at.Child(field), text, known));
        return "";
    }

    /// <summary>Parses a positive Go duration. <paramref name="absent"/> is the default; null makes the field required.</summary>
    private TimeSpan Duration(FieldPath at, string text, TimeSpan? absent)
    {
        if (text.Length == 0)
        {
            if (absent is null)
            {
                _errors.Add(FieldError.Required(at, ""));
            }

            return absent ?? TimeSpan.Zero;
        }

        try
        {
            if (GoDuration.Parse(text) is var read && read > TimeSpan.Zero)
            {
                return read;
            }

            _errors.Add(FieldError.Invalid(at, text, "must be > 0s"));
        }
        catch (FormatException e)
        {
            _errors.Add(FieldError.Invalid(at, text, e.Message));
        }

        return TimeSpan.Zero;
    }
}
