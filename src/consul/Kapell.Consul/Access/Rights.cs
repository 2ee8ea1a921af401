using System.Text.Json;
using Kapell.Base;
using Kapell.Consul.Text;

namespace Kapell.Consul.Access;

internal enum Resource
{
    Acl,
    Operator,
    Keyring,
    Mesh,
    Agent,
    Event,
    Key,
    Node,
    Service,
    Session,
    Query,

    /// <summary>The intentions whose destination is a service.</summary>
    Intention,
}

/// <summary>The permissions that the rules of a token's policies grant. Immutable.</summary>
internal sealed class Rights
{
    private readonly Dictionary<Scope, Level> _rules = [];
    private readonly List<string> _unknown = [];
    private readonly bool _isStrict;

    /// <param name="policies">The rules of each policy, in HCL or JSON, which have passed <see cref="Validate"/>.</param>
    /// <param name="allowsByDefault">The default policy. It never grants the management of ACLs.</param>
    /// <exception cref="ConsulException">A policy is invalid.</exception>
    public Rights(string[] policies, bool allowsByDefault)
        : this(policies, allowsByDefault, isStrict: false)
    {
    }

    private Rights(string[] policies, bool allowsByDefault, bool isStrict, bool takesOddJson = true)
    {
        Policies = policies;
        AllowsByDefault = allowsByDefault;
        _isStrict = isStrict;
        try
        {
            foreach (string policy in policies)
            {
                AddPolicy(new Fields([Hcl.Parse(policy, takesOddJson)], isConfiguration: true));
            }
        }
        catch (FormatException e)
        {
            throw new ConsulException($"Failed to parse ACL rules: {e.Message}");
        }

        // Without a mesh rule, the operator rule counts for the mesh.
        if (_rules.TryGetValue(new Scope(Resource.Operator, "", IsPrefix: false), out Level ofOperator))
        {
            _rules.TryAdd(new Scope(Resource.Mesh, "", IsPrefix: false), ofOperator);
        }

        // A service rule that does not mention intentions grants reading them.
        foreach ((Scope scope, Level level) in _rules.Where(static rule => rule.Key.Resource == Resource.Service).ToArray())
        {
            _rules.TryAdd(scope with { Resource = Resource.Intention }, level == Level.Deny ? Level.Deny : Level.Read);
        }
    }

    // Of two rules for the same name, the higher level wins.
    private enum Level
    {
        Read,
        List,
        Write,
        Deny,
    }

    /// <summary>The rights of every caller while ACLs are off.</summary>
    public static Rights All { get; } = new(["acl = \"write\""], allowsByDefault: true);

    public string[] Policies { get; }

    public bool AllowsByDefault { get; }

    /// <param name="isLenient">True takes what Consul takes: unknown rules and malformed JSON, although those guard nothing.</param>
    /// <returns>The unknown rules.</returns>
    /// <exception cref="ConsulException">The rules are invalid.</exception>
    public static string[] Validate(string rules, bool isLenient = false)
    {
        List<string> unknown = new Rights([rules], allowsByDefault: false, isStrict: true, takesOddJson: isLenient)._unknown;
        if (!isLenient && unknown is [string misspelt, ..])
        {
            throw new ConsulException($"Failed to parse ACL rules: {misspelt} is unknown, and would guard nothing; correct or remove it");
        }

        return [.. unknown.Distinct()];
    }

    public bool CanRead(Resource resource, string name = "") => Find(resource, name, isExact: true) != Level.Deny;

    public bool CanWrite(Resource resource, string name = "") => Find(resource, name, isExact: true) == Level.Write;

    public bool CanListKeys(string prefix) => Find(Resource.Key, prefix, isExact: true) is Level.List or Level.Write;

    /// <summary>True if at least one name may be read.</summary>
    public bool CanReadAny(Resource resource) =>
        CanRead(resource) || _rules.Any(rule => rule.Key.Resource == resource && rule.Value != Level.Deny);

    /// <summary>True if every name that could begin with the prefix may be written.</summary>
    public bool CanWriteTree(string prefix, Resource resource = Resource.Key)
    {
        bool hasException = _rules.Any(rule =>
            rule.Key.Resource == resource && rule.Value != Level.Write && rule.Key.Name.StartsWith(prefix, StringComparison.Ordinal));
        return !hasException && Find(resource, prefix, isExact: false) == Level.Write;
    }

    public void DemandRead(Resource resource, string name = "") => ConsulException.DenyUnless(CanRead(resource, name));

    public void DemandWrite(Resource resource, string name = "") => ConsulException.DenyUnless(CanWrite(resource, name));

    // Nodes, services and queries are found without regard to case, so a rule must cover every spelling.
    private static string Fold(Resource resource, string name) =>
        resource is Resource.Key or Resource.Agent or Resource.Event ? name : name.ToLowerInvariant();

    private static string KeywordOf(Resource resource) => resource.ToString().ToLowerInvariant();

    private void AddPolicy(Fields policy)
    {
        foreach (Resource resource in Enum.GetValues<Resource>())
        {
            try
            {
                AddRules(policy, resource);
            }
            catch (Exception e) when (e is FormatException or ConsulException
                && !_isStrict && resource is Resource.Keyring or Resource.Mesh or Resource.Query or Resource.Intention)
            {
                // Earlier releases stored these rules unchecked. An invalid one denies, and the policy's other rules still act.
                Add(new Scope(resource, "", IsPrefix: resource is Resource.Query or Resource.Intention), "deny");
            }
        }

        if (_isStrict)
        {
            policy.Skip("peering"); // Kapell has no route that this rule guards.
            _unknown.AddRange(policy.Unread().Select(static rule => rule.Path));
        }
    }

    private void AddRules(Fields policy, Resource resource)
    {
        string keyword = KeywordOf(resource == Resource.Intention ? Resource.Service : resource);
        if (resource is Resource.Acl or Resource.Operator or Resource.Keyring or Resource.Mesh)
        {
            if (policy.Text(keyword) is { Length: > 0 } level)
            {
                Add(new Scope(resource, "", IsPrefix: false), level);
            }

            return;
        }

        foreach (bool isPrefix in (bool[])[false, true])
        {
            // Consul takes a rule without a name, which does not mean all names. A stored one for queries keeps denying.
            string block = isPrefix ? keyword + "_prefix" : keyword;
            _unknown.AddRange(policy.Entries(block).Where(static field => field.Value.ValueKind == JsonValueKind.String)
                .Select(_ => block + " without a name"));
            foreach ((string name, Fields rule) in policy.Labelled(block, skipsTexts: resource != Resource.Query))
            {
                rule.Skip("policy", "intentions");
                string level = rule.Text(resource == Resource.Intention ? "intentions" : "policy");
                if (level.Length > 0 || resource != Resource.Intention)
                {
                    Add(new Scope(resource, Fold(resource, name), isPrefix), level);
                }
            }
        }
    }

    private void Add(Scope scope, string word)
    {
        Level level = word.ToLowerInvariant() switch
        {
            "read" => Level.Read,
            "list" when scope.Resource == Resource.Key => Level.List,
            "write" => Level.Write,
            "deny" => Level.Deny,
            _ => throw new ConsulException(
                $"Invalid {KeywordOf(scope.Resource)} policy: {GoQuote.Of(word)} for {GoQuote.Of(scope.Name)}; use read, write or deny"),
        };
        if (level >= _rules.GetValueOrDefault(scope))
        {
            _rules[scope] = level;
        }
    }

    private Level Find(Resource resource, string name, bool isExact)
    {
        name = Fold(resource, name);
        Level found = AllowsByDefault && resource != Resource.Acl ? Level.Write : Level.Deny;
        int longest = -1;
        foreach (((Resource kind, string ruled, bool isPrefix), Level level) in _rules)
        {
            if (kind == resource && !isPrefix && isExact && ruled == name)
            {
                return level;
            }

            if (kind == resource && isPrefix && ruled.Length > longest && name.StartsWith(ruled, StringComparison.Ordinal))
            {
                found = level;
                longest = ruled.Length;
            }
        }

        return found;
    }

    private readonly record struct Scope(Resource Resource, string Name, bool IsPrefix);
}
