using Kapell.ApiServer.Http;
using Kapell.Cel;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>
/// The CEL variable <c>authorizer</c>, as in <c>authorizer.group('apps').resource('deployments').check('create').allowed()</c>. An
/// immutable builder: each call returns a copy with one more attribute set.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/cel/library/authz.go</remarks>
internal sealed class CelAuthorizer(AccessAnswers access, AuthorizationAttributes attributes) : ICelReceiver
{
    /// <summary>Creates the authorizer for the expressions of one request, with an empty result cache.</summary>
    public static CelAuthorizer For(IAuthorizer access, UserInfo user) =>
        new(new AccessAnswers(access), new AuthorizationAttributes { User = user, Verb = "" });

    /// <summary>Returns <c>authorizer.requestResource</c>: a check of the object that the request is about.</summary>
    public CelAuthorizer About(AdmissionRequest request) => With(attributes with
    {
        IsResourceRequest = true, Group = request.Definition.Group, Version = "*", Resource = request.Definition.Plural,
        Subresource = request.Subresource, Namespace = request.Namespace, Name = request.Name,
    });

    public object? Call(string function, IReadOnlyList<object?> arguments) => (function, arguments) switch
    {
        ("path" or "resource", [string blank]) when blank.Trim().Length == 0 => throw new CelException($"{function} must not be empty"),
        ("serviceAccount", [string ns, string name]) when Names.IsDns1123Label(ns).Count + Names.IsDns1123Subdomain(name).Count > 0 =>
            throw new CelException($"Invalid service account namespace or name: {ns}/{name}"),
        ("path", [string path]) => With(attributes with { Path = path, IsResourceRequest = false }),
        ("group", [string group]) => With(attributes with { Group = group, Version = "*", IsResourceRequest = true }),
        ("serviceAccount", [string ns, string name]) => With(attributes with
        {
            User = new UserInfo { Name = $"system:serviceaccount:{ns}:{name}",
                Groups = ["system:serviceaccounts", "system:serviceaccounts:" + ns] },
        }),
        ("resource", [string resource]) => With(attributes with { Resource = resource }),
        ("subresource", [string subresource]) => With(attributes with { Subresource = subresource }),
        ("namespace", [string ns]) => With(attributes with { Namespace = ns }),
        ("fieldSelector", [string selector]) => With(attributes with { FieldSelector = selector }),
        ("labelSelector", [string selector]) => With(attributes with { LabelSelector = selector }),
        ("name", [string name]) => With(attributes with { Name = name }),
        ("check", [string verb]) => new Answer(access.To(attributes with { Verb = verb })),
        _ => throw new CelException($"found no matching overload for '{function}'"),
    };

    private CelAuthorizer With(AuthorizationAttributes more) => new(access, more);

    private sealed class Answer(AuthorizationResult decision) : ICelReceiver
    {
        public object? Call(string function, IReadOnlyList<object?> arguments) => function switch
        {
            "allowed" => decision.Allowed,
            "reason" => decision.Reason,
            "errored" => false,
            "error" => "",
            _ => throw new CelException($"found no matching overload for '{function}'"),
        };
    }
}
