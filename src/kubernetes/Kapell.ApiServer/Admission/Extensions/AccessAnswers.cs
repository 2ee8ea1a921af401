using Kapell.ApiServer.Http;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>
/// Thrown when a CEL expression needs an authorization result that is still pending. Await <see cref="Answer"/>, then evaluate the
/// expression again.
/// </summary>
internal sealed class AnswerPendingException(Task answer) : Exception("an authorizer has not answered yet")
{
    public Task Answer => answer;
}

/// <summary>
/// Authorization results for the CEL expressions of one request. CEL cannot await: an expression whose result is missing stops, and
/// runs again once the result is there.
/// </summary>
internal sealed class AccessAnswers(IAuthorizer access)
{
    private readonly Dictionary<string, AuthorizationResult> _known = new(StringComparer.Ordinal);

    /// <exception cref="AnswerPendingException">The result is pending: await it, then evaluate the expression again.</exception>
    public AuthorizationResult To(AuthorizationAttributes a)
    {
        string key = string.Join('\n', a.User.Name, a.Verb, a.Group, a.Version, a.Resource, a.Subresource, a.Namespace, a.Name,
            a.IsResourceRequest, a.Path, a.FieldSelector, a.LabelSelector);
        if (_known.TryGetValue(key, out AuthorizationResult known))
        {
            return known;
        }

        ValueTask<AuthorizationResult> asked = access.AuthorizeAsync(a, CancellationToken.None);
        return asked.IsCompletedSuccessfully ? _known[key] = asked.Result
            : throw new AnswerPendingException(LearnAsync(key, asked.AsTask()));
    }

    private async Task LearnAsync(string key, Task<AuthorizationResult> asked) => _known[key] = await asked;
}
