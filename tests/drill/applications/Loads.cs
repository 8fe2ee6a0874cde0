// Loads.cs - StackExchange.Redis with the settings of docs/guides/DOTNET.md; ../clients.py has the
// rules.
using System.Diagnostics;
using System.Text.Json;
using StackExchange.Redis;

string Given(string what) => Environment.GetEnvironmentVariable($"DRILL_{what}")!;
long Now() => Stopwatch.GetTimestamp() / (Stopwatch.Frequency / 1_000_000);

var (name, channel) = (Given("NAME"), RedisChannel.Literal(Given("LIBRARY")));
var journal = new StreamWriter(
    new FileStream(Given("JOURNAL"), FileMode.Append, FileAccess.Write, FileShare.ReadWrite));
var pauseS = 0.5;

void Note(string kind, string load, long began, object? value)
{
    lock (journal)
    {
        journal.WriteLine(JsonSerializer.Serialize(new[] { Now(), kind, load, began, value }));
        journal.Flush();
    }
}

// The worker notes its jobs itself.
async void Repeat(string load, Func<long, Task<object?>> step)
{
    for (;;)
    {
        var began = Now();
        try
        {
            var result = await step(began);
            if (load != "worker")
            {
                Note("ok", load, began, result);
            }
        }
        catch (Exception error)
        {
            Note("error", load, began, error.Message);
        }
        await Task.Delay(TimeSpan.FromSeconds(pauseS * (0.5 + Random.Shared.NextDouble())));
    }
}

var options = new ConfigurationOptions
{
    ServiceName = "mymaster",
    AbortOnConnectFail = false,
    BacklogPolicy = BacklogPolicy.FailFast,
    ConfigCheckSeconds = 5,
    ConnectTimeout = 1000,
    SyncTimeout = 6000,
    AsyncTimeout = 6000,
};
Array.ForEach(Given("ADDRESSES").Split(','), options.EndPoints.Add);
var connection = ConnectionMultiplexer.Connect(options);
var redis = connection.GetDatabase();
connection.GetSubscriber().Subscribe(channel,
    (_, message) => Note("got", "subscriber", (long)message, name));
Repeat("limiter", async _ =>
    (long)await redis.ScriptEvaluateAsync(Given("LIMITER"), [$"{name}:limit"]));
Repeat("cache", async began =>
{
    await redis.StringSetAsync($"{name}:page", began);
    return (long)await redis.StringGetAsync($"{name}:page") == began;
});
Repeat("producer", async began => await redis.ListRightPushAsync($"queue:{name}", began));
Repeat("publisher", async began =>
{
    if (await redis.PublishAsync(channel, began) > 1)
    {
        Note("leaked", "subscriber", began, null);
    }
    return null;
});
// The library has no blocking commands, so its worker polls.
Repeat("worker", async _ =>
{
    while (await redis.ListLeftPopAsync($"queue:{name}") is { IsNull: false } job)
    {
        Note("got", "worker", (long)job, name);
    }
    return null;
});
while (Console.ReadLine() is { } line)
{
    pauseS = double.Parse(line, System.Globalization.CultureInfo.InvariantCulture);
}
